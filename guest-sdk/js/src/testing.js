// Tests an entity natively. `testing.d.ts` documents the API.

import { deepStrictEqual } from 'node:assert';
import { createHash } from 'node:crypto';
import { ActiveEntity } from './active_entity.js';
import { decode, encode, encodeJson } from './codec.js';
import { find } from './entity_type.js';
import { parse, stringify } from './json.js';
import { decodeText } from './utf8.js';

export const given = (type, ...events) => new Given(type, events);

const own = (object, key) => (Object.hasOwn(object, key) ? object[key] : undefined);
const request = (name, argument = {}) => ({ name, body: argument instanceof Uint8Array ? argument : encodeJson(argument) });

class Given {
  nowMs = 1_700_000_000_000;
  sender = { kind: 'client', name: '' };
  claims = {};
  collections = {};
  #type;
  #journal;
  #entity;
  #seed = 0;
  #isDeciding = false;
  #host = {
    now: () => this.nowMs,
    commandSender: () => ({ tag: this.sender.kind, val: this.sender.name }),
    callerSubject: () => this.claims.sub,
    callerClaims: () => JSON.stringify(this.claims),
    entityType: () => 'test',
    random: (outputLength) => createHash('shake128', { outputLength }).update(`${this.#seed++}`).digest(),
    readCollection: (name, key) => this.#readCollection(name, key),
    beginApply: () => (this.#isDeciding = false),
  };

  constructor(type, events) {
    this.#type = type;
    this.#journal = events.map(([name, body]) => ({ name, body: encode(find(type.events, name).body, body) }));
    this.#entity = this.#replay();
  }

  get state() {
    return this.#entity.state;
  }

  when(command, argument) {
    const { events, reply, effects, lifecycle } = this.#checked(() => {
      const outcome = this.#entity.handle(request(command, argument));
      this.#journal.push(...outcome.events);
      return outcome;
    });
    const isDeleted = lifecycle !== 'continues';
    if (isDeleted) {
      this.#journal = [];
      this.#entity = this.#replay();
    }
    return {
      events: events.map(({ name, body }) => (body.length ? [name, decode(this.#type.events.get(name).body, body)] : [name])),
      reply: decode(this.#type.commands.get(command).reply, reply),
      effects: effects.map(({ kind, body }) => [kind, parse(decodeText(body))]),
      isDeleted,
    };
  }

  query(query, argument) {
    const reply = this.#checked(() => this.#entity.query(request(query, argument)));
    return decode(this.#type.queries.get(query).reply, reply);
  }

  #replay() {
    const entity = new ActiveEntity(this.#type, this.#host, '1');
    entity.apply(this.#journal);
    return entity;
  }

  #readCollection(name, key) {
    if (!this.#isDeciding) throw new Error("a collection can't be read while events are applied, or in an after reply");
    return stringify(own(own(this.collections, name) ?? {}, key));
  }

  #checked(action) {
    try {
      this.#isDeciding = true;
      return action();
    } catch (error) {
      // The applied events are not recorded. A node reloads the entity, too.
      if (!this.#isDeciding) this.#entity = this.#replay();
      throw error;
    } finally {
      this.#isDeciding = false;
      const restored = new ActiveEntity(this.#type, this.#host, '1', this.#entity.snapshot());
      deepStrictEqual({ afterReplay: this.#replay().state }, { afterReplay: this.state });
      deepStrictEqual({ afterRestore: restored.snapshot() }, { afterRestore: this.#entity.snapshot() });
    }
  }
}
