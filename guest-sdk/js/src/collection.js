// Collections: keys whose values are CRDTs. `index.d.ts` documents the API.

import { decodeCollectionValue } from './codec.js';

/** @typedef {{ readCollection(name: string, key: string): string | null | undefined }} Host */
/** @typedef {import('./index.d.ts').UpdateOptions} UpdateOptions */

export class CollectionReader {
  #host;

  /**
   * @param {Host} host
   * @param {string} name
   */
  constructor(host, name) {
    this.#host = host;
    this.name = checkedText('the name of a collection', name);
  }

  /**
   * @param {string} key
   * @param {import('zod').ZodType} [schema]
   * @returns {unknown}
   */
  get(key, schema) {
    // `bin/componentize.js` has left the import out.
    if (!this.#host.readCollection) throw new TypeError('the build found no use of collections; call the method of the context by its plain name');
    const text = this.#host.readCollection(this.name, checkedText('a key', key));
    if (typeof text !== 'string') return undefined;
    try {
      return decodeCollectionValue(schema, text);
    } catch (cause) {
      throw new TypeError(`the value of ${this.name}/${key}: ${/** @type {Error} */ (cause).message}`, { cause });
    }
  }
}

export class Collection extends CollectionReader {
  #addUpdate;

  /**
   * @param {Host} host
   * @param {string} name
   * @param {(update: object) => void} addUpdate
   */
  constructor(host, name, addUpdate) {
    super(host, name);
    this.#addUpdate = addUpdate;
  }

  /**
   * @param {string} key
   * @param {number | bigint} amount
   * @param {UpdateOptions} [options]
   */
  increment(key, amount, options) {
    if (typeof amount === 'bigint' ? BigInt.asIntN(64, amount) !== amount : !Number.isSafeInteger(amount)) {
      throw new RangeError(`the amount is ${amount}, but must be a safe integer or a bigint of 64 bits`);
    }
    this.#update(key, 'increment', amount, options);
  }

  /**
   * @param {string} key
   * @param {unknown} value
   * @param {UpdateOptions} [options]
   */
  set(key, value, options) {
    this.#update(key, 'set', value, options);
  }

  /**
   * @param {string} key
   * @param {unknown} member
   * @param {UpdateOptions} [options]
   */
  add(key, member, options) {
    this.#update(key, 'add', member, options);
  }

  /**
   * @param {string} key
   * @param {unknown} member
   * @param {UpdateOptions} [options]
   */
  remove(key, member, options) {
    this.#update(key, 'remove', member, options);
  }

  /**
   * @param {string} key
   * @param {UpdateOptions} [options]
   */
  delete(key, options) {
    this.#update(key, 'delete', true, options);
  }

  /**
   * @param {string} key
   * @param {'increment' | 'set' | 'add' | 'remove' | 'delete'} action
   * @param {unknown} value
   * @param {UpdateOptions} options
   */
  #update(key, action, value, options = {}) {
    const { field, ttlMs, ...unknown } = options;
    // A misspelled option would turn the deletion of a field into that of the key.
    if (typeof options !== 'object' || Object.keys(unknown).length) throw new TypeError('the options of an update are { field, ttlMs }');
    if (value === undefined) throw new TypeError(`${action} needs a JSON value, but got undefined`);
    if (field !== undefined) checkedText('a field', field);
    if (ttlMs !== undefined && (!(ttlMs > 0 && Number.isFinite(ttlMs)) || action === 'remove' || action === 'delete')) {
      throw new RangeError('ttlMs must be positive, and is only for increment, set and add');
    }
    this.#addUpdate({ collection: this.name, key: checkedText('a key', key), field, [action]: value, ttlMs });
  }
}

/**
 * @param {string} what
 * @param {unknown} value
 */
function checkedText(what, value) {
  if (typeof value !== 'string') throw new TypeError(`${what} must be a string, but is ${value}`);
  return value;
}
