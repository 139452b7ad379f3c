// An entity in memory. Components and native tests use the same code for commands, queries and replay.

import * as z from 'zod';
import { Mismatch, decode, decodeState, decodeStoredEvent, encode, encodeState } from './codec.js';
import { After, Context, QueryContext } from './context.js';
import { find } from './entity_type.js';
import { Rejection } from './rejection.js';

const NO_ARGUMENT = z.strictObject({}).nullable();

export class ActiveEntity {
  constructor(type, host, id, snapshot) {
    this.type = type;
    this.host = host;
    this.id = id;
    this.state = snapshot ? decodeState(type.state, snapshot) : type.initial();
  }

  handle({ name, body }) {
    const operation = find(this.type.commands, name);
    const outcome = { events: [], effects: [], lifecycle: 'continues', reply: null };
    const reply = this.#call(operation, new Context(this, outcome), body);
    // A plain reply may refer to the state, so it is encoded before the state changes.
    if (!(reply instanceof After)) outcome.reply = encode(operation.reply, reply);
    this.host.beginApply();
    try {
      this.apply(outcome.events);
      outcome.reply ??= encode(operation.reply, reply.compute(this.state));
    } catch (error) {
      if (error instanceof Rejection) throw new Error('only a command or query can reject; the events are already applied');
      throw error;
    }
    return outcome;
  }

  query({ name, body }) {
    const operation = find(this.type.queries, name);
    return encode(operation.reply, this.#call(operation, new QueryContext(this), body));
  }

  apply(events) {
    for (const { name, body } of events) {
      let kind, event;
      try {
        kind = find(this.type.events, name);
        event = decodeStoredEvent(kind.body, body);
      } catch (error) {
        throw new Mismatch(`event "${name}": ${error.message}`);
      }
      kind.apply(this.state, event);
    }
  }

  snapshot() {
    return encodeState(this.type.state, this.state);
  }

  #call(operation, context, body) {
    let argument;
    try {
      argument = decode(operation.argument ?? NO_ARGUMENT, body);
    } catch (error) {
      if (!(error instanceof Mismatch)) throw error;
      throw new Rejection('malformed-body', `the body: ${error.message}`, { status: 400, details: { path: error.path } });
    }
    // An assignment to a field of the copy throws. Types and tests also find deeper changes.
    const reply = operation.call(Object.freeze({ ...this.state }), argument, context);
    if (reply instanceof Promise) throw new TypeError("a command or query can't be async; send a message or request");
    return reply;
  }
}
