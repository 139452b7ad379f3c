// What commands and queries get besides the state.

import { encode, encodeJson } from './codec.js';
import { Collection, CollectionReader } from './collection.js';
import { find } from './entity_type.js';
import { parse } from './json.js';

/** The contract has only whole, non-negative milliseconds. */
const rounded = (key, value) => (key.endsWith('Ms') && value ? Math.max(0, Math.ceil(value)) : value);

export class After {
  constructor(compute) {
    this.compute = compute;
  }
}

export class QueryContext {
  constructor({ host, id }) {
    this.host = host;
    this.id = id;
  }

  get entityType() {
    return this.host.entityType();
  }

  get subject() {
    return this.host.callerSubject() || undefined;
  }

  get claims() {
    return parse(this.host.callerClaims());
  }

  get nowMs() {
    return Number(this.host.now());
  }

  collection(name) {
    return new CollectionReader(this.host, name);
  }
}

export class Context extends QueryContext {
  #kinds;
  #outcome;

  constructor(entity, outcome) {
    super(entity);
    this.#kinds = entity.type.events;
    this.#outcome = outcome;
  }

  record(name, body) {
    this.#outcome.events.push({ name, body: encode(find(this.#kinds, name).body, body) });
  }

  after(compute) {
    return new After(compute);
  }

  send(message) {
    this.#addEffect('message', message);
  }

  publish(topic, key, body) {
    this.send({ to: `${topic}/${key}`, command: 'publish', body });
  }

  request(request) {
    this.#addEffect('http-request', request);
  }

  setTimer(timer) {
    this.#addEffect('set-timer', timer);
  }

  cancelTimer(name) {
    this.#addEffect('cancel-timer', { name });
  }

  collection(name) {
    return new Collection(this.host, name, (update) => this.#addEffect('update-collection', update));
  }

  delete({ purgeEvents = false } = {}) {
    this.#outcome.lifecycle = purgeEvents ? 'deleted-purging-events' : 'deleted-keeping-events';
  }

  get sender() {
    const { tag, val } = this.host.commandSender();
    return { kind: tag, name: val ?? '' };
  }

  randomBytes(length) {
    return Uint8Array.from(this.host.random(length));
  }

  randomUuid() {
    const random = this.randomBytes(16);
    random[6] = (random[6] & 0x0f) | 0x40;
    random[8] = (random[8] & 0x3f) | 0x80;
    const digits = Array.from(random, (byte) => byte.toString(16).padStart(2, '0')).join('');
    return digits.replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
  }

  #addEffect(kind, members) {
    const renamed = Object.entries(members).map(([key, value]) => [key.replace(/[A-Z]/g, '-$&').toLowerCase(), rounded(key, value)]);
    this.#outcome.effects.push({ kind, body: encodeJson(Object.fromEntries(renamed)) });
  }
}
