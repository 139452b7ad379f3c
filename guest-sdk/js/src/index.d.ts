import type * as z from 'zod';

/** Starts the definition of an entity type. Add its events first, then its commands and queries. */
export function entity<Schema extends z.ZodObject>(options: {
  summary?: string;
  state: Schema;
  /** Returns the state of an entity without events. */
  initial: () => NoInfer<z.output<Schema>>;
}): EntityType<z.output<Schema>, {}>;

export interface EntityType<State, Events> {
  /** Adds a kind of event. Only `apply` changes the state. `aliases` are earlier names of the event. */
  event<Name extends string, Body extends Schema = undefined>(
    name: Name,
    options: { summary?: string; body?: Body; aliases?: string[] },
    apply: (state: State, event: Output<Body>) => void,
  ): EntityType<State, Events & Record<Name, Input<Body>>>;

  /** Adds a command, which decides and records events. It rejects by throwing a {@link Rejection}. */
  command<Argument extends Schema = undefined, Reply extends Schema = undefined>(
    name: string,
    options: { summary?: string; argument?: Argument; reply?: Reply },
    decide: (
      state: Immutable<State>,
      argument: Output<Argument>,
      ctx: Context<State, Events>,
    ) => NoInfer<Input<Reply> | After<Input<Reply>>>,
  ): this;

  /** Adds a query, which reads the state. */
  query<Reply extends z.ZodType, Argument extends Schema = undefined>(
    name: string,
    options: { summary?: string; argument?: Argument; reply: Reply },
    read: (state: Immutable<State>, argument: Output<Argument>, ctx: QueryContext) => NoInfer<Input<Reply>>,
  ): this;
}

export interface QueryContext {
  readonly id: string;
  readonly entityType: string;
  /** The claim `sub` of the client's verified token, if the request has such a token. */
  readonly subject: string | undefined;
  /** All claims of that token. Without a token, the object is empty. */
  readonly claims: Record<string, unknown>;
  /** Milliseconds since 1970. The time doesn't change during a command or query. */
  readonly nowMs: number;
  /** A deployed collection, for reading. */
  collection(name: string): CollectionReader;
}

/** Collects the events and effects of a command. A rejection drops them. */
export interface Context<State, Events> extends QueryContext {
  readonly sender: Sender;
  /** Records an event. It is applied after the command has returned. */
  record<Name extends keyof Events>(name: Name, ...body: Events[Name] extends void ? [] : [Events[Name]]): void;
  /** A reply that is computed after the events were applied. */
  after<Reply>(compute: (state: Immutable<State>) => Reply): After<Reply>;
  send(message: Message): void;
  /** Publishes a value. Subscribers get the values with the same key in order. */
  publish(topic: string, key: string, value: unknown): void;
  request(request: HttpRequest): void;
  /** Sets a timer. It replaces the entity's timer with the same name. */
  setTimer(timer: Timer): void;
  cancelTimer(name: string): void;
  /** A deployed collection, for reading and updating. */
  collection(name: string): Collection;
  /** Deletes the entity. The next command with its id starts with an empty state. */
  delete(options?: { purgeEvents?: boolean }): void;
  /** Returns up to 65,536 cryptographically secure bytes. */
  randomBytes(length: number): Uint8Array;
  randomUuid(): string;
}

/** A domain error. `code` is for programs, and `message` for people. The default status is 422. */
export class Rejection extends Error {
  constructor(code: string, message: string, options?: { status?: number; details?: unknown });
  readonly code: string;
  readonly status: number;
  readonly details: unknown;
}

/** Who sent a command. `name` is the address of an entity, or the name of a timer. */
export interface Sender {
  kind: 'client' | 'entity' | 'timer' | 'response';
  name: string;
}

interface Outgoing {
  body?: unknown;
  /** The sender's command that gets the {@link response}. */
  respondWith?: string;
  /** A value that the response repeats. */
  context?: unknown;
}

/** A command for another entity, such as `account/7`. It takes effect once. */
export interface Message extends Outgoing {
  to: string;
  command: string;
}

/** A request to a service outside the cluster. It is repeated for up to `retryMs`, with the same idempotency key. */
export interface HttpRequest extends Outgoing {
  method: 'GET' | 'HEAD' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';
  url: string;
  headers?: Record<string, string>;
  /** The values are names of the node's secrets. */
  secretHeaders?: Record<string, string>;
  retryMs?: number;
}

/** A command that the entity gets later. */
export type Timer = { name: string; command: string; body?: unknown } & (
  { atMs: number } | { afterMs: number } | { everyMs: number } | { cron: string }
);

/** This node's copy of a collection. It can't be read while events are applied, or in an `after` reply. */
export interface CollectionReader {
  readonly name: string;
  /** The value of a key, or `undefined` if the key doesn't exist. An integer beyond 2^53 is a `bigint`. */
  get(key: string): unknown;
  /** Throws if the value doesn't fit the schema. Use `z.int()` for a counter, or `z.coerce.bigint()` beyond 2^53. */
  get<Value extends z.ZodType>(key: string, schema: Value): z.output<Value> | undefined;
}

/** An update takes effect once, after the events are stored. So `get` doesn't see the updates of the same command. */
export interface Collection extends CollectionReader {
  /** Adds to a counter. The amount is a safe integer or a `bigint` of 64 bits, and may be negative. */
  increment(key: string, amount: number | bigint, options?: UpdateOptions): void;
  /** Sets a flag or a register. */
  set(key: string, value: unknown, options?: UpdateOptions): void;
  /** Adds a member to a set. */
  add(key: string, member: unknown, options?: UpdateOptions): void;
  /** Removes a member from a set. */
  remove(key: string, member: unknown, options?: Pick<UpdateOptions, 'field'>): void;
  /** Deletes a key, or one field of a map. */
  delete(key: string, options?: Pick<UpdateOptions, 'field'>): void;
}

export interface UpdateOptions {
  /** The field, if the collection's keys are maps. */
  field?: string;
  /** How long the value or member exists after this update. */
  ttlMs?: number;
}

/** The argument of a command that gets responses. The reply to an HTTP request has `status`, `headers` and `body`. */
export function response<Reply = unknown, About = unknown>(reply?: z.ZodType<Reply>, context?: z.ZodType<About>): z.ZodType<{
  from: string;
  command: string;
  context?: About | null;
  reply?: Reply;
  'reply-base64'?: string;
  rejection?: { status: number; code: string; message: string; details?: unknown };
}>;

/** The schema of an argument, reply or event that isn't JSON. */
export const bytes: z.ZodType<Uint8Array, Uint8Array>;

export interface After<Reply> {
  readonly compute: (state: never) => Reply;
}

export type Immutable<T> = T extends Uint8Array ? T : T extends object ? { readonly [Key in keyof T]: Immutable<T[Key]> } : T;

type Schema = z.ZodType | undefined;
type Input<Of> = Of extends z.ZodType ? Immutable<z.input<Of>> : void;
type Output<Of> = Of extends z.ZodType ? z.output<Of> : void;
