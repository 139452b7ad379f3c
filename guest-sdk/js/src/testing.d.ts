import type { EntityType, Sender } from './index.js';

type Event<Events> = { [Name in keyof Events]: [name: Name, body?: Events[Name]] }[keyof Events];

/**
 * An entity with some events, for tests without a node and without WebAssembly. A rejection is thrown. After each
 * request, a replay and a restored snapshot must lead to the same state.
 */
export function given<State, Events>(type: EntityType<State, Events>, ...events: NoInfer<Event<Events>>[]): {
  nowMs: number;
  sender: Sender;
  claims: Record<string, unknown>;
  /** What the entity reads: `{ likes: { tea: 3 } }`. Updates are among the effects, and don't change these values. */
  collections: Record<string, Record<string, unknown>>;
  readonly state: State;
  when(command: string, argument?: unknown): {
    events: Event<Events>[];
    reply: unknown;
    effects: [kind: string, body: unknown][];
    isDeleted: boolean;
  };
  query(query: string, argument?: unknown): unknown;
};
