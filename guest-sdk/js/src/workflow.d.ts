import type * as z from 'zod';
import type { EntityType, HttpRequest, Immutable, Message } from './index.js';

/** A process with named steps. If a step fails, the steps before it are undone, the last one first. */
export function workflow<Input>(options: {
  summary?: string;
  /** The argument of the command `start`. */
  input: z.ZodType<Input>;
  steps: Step<NoInfer<Input>>[];
  /** The names of steps that earlier versions had. */
  removed?: string[];
}): EntityType<unknown, Record<string, unknown>>;

export interface Step<Input> {
  /** The step's result is recorded as an event with this name. */
  name: string;
  action: Action<Input>;
  undo?: Action<Input>;
  /** Without a result within this time, the step fails. */
  timeLimitMs?: number;
}

/** Gets the id of the process, what it works on, and the results of its steps so far. */
export type Action<Input> = (progress: {
  id: string;
  input: Immutable<Input>;
  results: ReadonlyMap<string, any>;
}) => Message | HttpRequest | { waitMs: number };
