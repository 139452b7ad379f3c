// The definition of an entity type: its state, commands, queries and events.

import { closed } from './codec.js';

export class EntityType {
  commands = new Map();
  queries = new Map();
  events = new Map();

  constructor({ summary = '', state, initial }) {
    Object.assign(this, { summary, state: closed(state), initial });
  }

  event(name, { summary = '', body, aliases = [] }, apply) {
    add(this.events, name, { summary, body, apply });
    // The host recognizes an alias by this summary.
    for (const alias of aliases) add(this.events, alias, { summary: `Alias of ${name}.`, body, apply });
    return this;
  }

  command(name, { summary = '', argument, reply }, call) {
    add(this.commands, name, { summary, argument: closed(argument), reply, call });
    return this;
  }

  query(name, { summary = '', argument, reply }, call) {
    add(this.queries, name, { summary, argument: closed(argument), reply, call });
    return this;
  }
}

export const entity = (options) => new EntityType(options);

export function find(table, name) {
  if (!table.has(name)) throw new TypeError(`"${name}" is not one of ${[...table.keys()].join(', ')}`);
  return table.get(name);
}

function add(table, name, value) {
  if (table.has(name)) throw new TypeError(`"${name}" is defined twice`);
  table.set(name, value);
}
