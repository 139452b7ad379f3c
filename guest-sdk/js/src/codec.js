// Converts between values and bodies. A body is described by a Zod schema, by `bytes`, or by nothing if it is empty.

import * as z from 'zod';
import * as json from './json.js';
import { decodeText, encodeText } from './utf8.js';

export const bytes = z.instanceof(Uint8Array);

/** A value doesn't fit its schema. */
export class Mismatch extends Error {
  constructor(reason, path = '') {
    super(path ? `field ${path}: ${reason}` : reason);
    this.path = path;
  }
}

/** Makes an object schema refuse unknown fields, unless it says what to do with them. */
export function closed(schema) {
  return schema instanceof z.ZodObject && !schema.def.catchall ? schema.strict() : schema;
}

export function contentType(schema) {
  return !schema ? '' : schema === bytes ? 'application/octet-stream' : 'application/json';
}

export function jsonSchema(schema, io) {
  return schema && schema !== bytes ? JSON.stringify(z.toJSONSchema(schema, { io })) : null;
}

export function encodeJson(value) {
  return encodeText(json.stringify(value) ?? 'null');
}

export function encode(schema, value) {
  if (!schema && value !== undefined) throw new TypeError('a reply or event with a value needs a schema');
  return !schema ? new Uint8Array() : schema === bytes ? value : encodeJson(validate(schema, value));
}

export function decode(schema, body) {
  return !schema ? undefined : schema === bytes ? Uint8Array.from(body) : validate(schema, parse(schema, body), true);
}

/** A stored event must be readable. So if another language has recorded an integer that the schema's `number` can't hold, it is rounded. */
export function decodeStoredEvent(schema, body) {
  try {
    return decode(schema, body);
  } catch (error) {
    if (!(error instanceof Mismatch)) throw error;
    return validate(schema, parse(schema, body, JSON), true);
  }
}

/** Counters are for arithmetic, so each unsafe integer is a `bigint`, unless the schema needs a `number`. */
export function decodeCollectionValue(schema, text) {
  const exact = json.parse(text, undefined, (integer) => !Number.isSafeInteger(Number(integer)));
  if (!schema) return exact;
  try {
    return validate(schema, exact, true);
  } catch (error) {
    if (!(error instanceof Mismatch)) throw error;
    return validate(schema, json.parse(text), true);
  }
}

export function encodeState(schema, state) {
  return encodeJson(checkSameFields(state, validate(schema, state)));
}

export function decodeState(schema, snapshot) {
  const stored = parse(schema, snapshot);
  return checkSameFields(stored, validate(schema, stored, true));
}

/** Zod drops unknown fields and adds defaults. Either would make a restored state differ from a replay. */
function checkSameFields(given, validated) {
  if (given === validated || typeof validated !== 'object') return validated;
  for (const key of Object.keys({ ...given, ...validated })) {
    if ((given[key] === undefined) !== (validated[key] === undefined)) throw new Mismatch('the state and its schema differ', key);
    checkSameFields(given[key], validated[key]);
  }
  return validated;
}

function parse(schema, body, parser = json) {
  try {
    const text = body.length ? decodeText(body) : '{}';
    const needsCheck = (text.includes('\\u') || text.includes('__proto__')) && !(schema instanceof z.ZodUnknown);
    return parser.parse(text, needsCheck ? checkMember : undefined);
  } catch (error) {
    throw new Mismatch(`it is not valid JSON: ${error.message}`);
  }
}

/** Other languages can't read a lone surrogate, and Zod would drop the key `__proto__`. */
function checkMember(key, value) {
  if (key === '__proto__') throw new Error('a key is __proto__');
  if (/\p{Surrogate}/u.test(typeof value === 'string' ? `${key} ${value}` : key)) throw new Error('invalid Unicode');
  return value;
}

/** In parsed JSON, a missing field counts as `null`, as it does in the other SDKs. */
function validate(schema, value, isParsed = false) {
  const { data, error } = schema.safeParse(value);
  if (!error) return data;
  if (isParsed && error.issues.every(({ path }) => setNullIfMissing(value, path))) {
    const second = schema.safeParse(value);
    if (second.success) return second.data;
  }
  const [{ message, path }] = error.issues;
  const found = path.reduce((outer, key) => outer?.[key], value);
  const reason = typeof found === 'bigint' ? `${found} has more digits than a number in JavaScript; use a string` : message;
  throw new Mismatch(reason, path.map((key) => (typeof key === 'number' ? `[${key}]` : `.${key}`)).join('').replace(/^\./, ''));
}

function setNullIfMissing(value, path) {
  const parent = path.slice(0, -1).reduce((outer, key) => outer?.[key], value);
  if (!path.length || Object(parent) !== parent || Object.hasOwn(parent, path.at(-1))) return false;
  parent[path.at(-1)] = null;
  return true;
}
