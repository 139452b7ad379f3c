// Exports an entity type according to the WIT contract. This module runs only inside a component.

import host from 'stead:entity/host@0.1.0';
import { ActiveEntity } from './active_entity.js';
import { Mismatch, contentType, encodeJson, jsonSchema } from './codec.js';
import { EntityType } from './entity_type.js';
import { stringify } from './json.js';
import { Rejection } from './rejection.js';

/** The top level of each module runs during the build, where there is no host. */
let hasHost = false;

const show = (value) => (typeof value === 'object' && !(value instanceof Error) ? stringify(value) : String(value));
const log = (level) => (...values) => void (hasHost && host.log(level, values.map(show).join(' ')));
globalThis.console = { debug: log('debug'), log: log('info'), info: log('info'), warn: log('warn'), error: log('error') };

// Otherwise, each instance would start with the same seed.
Math.random = () => (hasHost ? host.random(6).reduce((fraction, byte) => (fraction + byte) / 256, 0) : 0.5);

export function createGuest(type) {
  if (!(type instanceof EntityType)) throw new TypeError('the default export must come from entity() or workflow()');
  const description = describe(type);
  hasHost = true;

  class Entity {
    constructor(id, snapshot) {
      this.entity = call(() => new ActiveEntity(type, host, id, snapshot), Mismatch);
    }

    static restore(id, snapshot) {
      return new Entity(id, snapshot);
    }

    handle(command) {
      return call(() => this.entity.handle(command), Rejection);
    }

    apply(events) {
      call(() => this.entity.apply(events), Mismatch);
    }

    snapshot() {
      return call(() => this.entity.snapshot());
    }

    query(query) {
      return call(() => this.entity.query(query), Rejection);
    }
  }
  return { Entity, describe: () => description };
}

/** An error of the class `Expected` becomes the error of the contract's function. Any other error aborts the call. */
function call(action, Expected) {
  try {
    return action();
  } catch (error) {
    if (!Expected || !(error instanceof Expected)) host.abort([show(error), ...stackTrace(error)].join('\n  at '));
    if (error instanceof Mismatch) throw error.message;
    const { status, code, message, details } = error;
    throw { status, code, message, details: details === undefined ? null : encodeJson(details) };
  }
}

function stackTrace(error) {
  const lines = String(error?.stack).matchAll(/:(\d+):\d+\)?$/gm);
  return Array.from(lines, ([, line]) => globalThis.steadLineOrigins[line]).filter(Boolean);
}

function describe(type) {
  const operation = ([name, { summary, argument, reply }]) => ({
    name,
    summary,
    requestType: contentType(argument),
    requestSchema: jsonSchema(argument, 'input'),
    replyType: contentType(reply),
    replySchema: jsonSchema(reply, 'output'),
  });
  const event = ([name, { summary, body }]) => ({
    name,
    summary,
    contentType: contentType(body) || 'application/json',
    schema: jsonSchema(body, 'output'),
  });
  return {
    summary: type.summary,
    sdk: 'javascript stead-sdk/0.1.0',
    commands: Array.from(type.commands, operation),
    queries: Array.from(type.queries, operation),
    events: Array.from(type.events, event),
    effects: ['message', 'http-request', 'set-timer', 'cancel-timer'],
    stateSchema: jsonSchema(type.state, 'output'),
  };
}
