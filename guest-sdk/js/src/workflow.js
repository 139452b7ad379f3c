// The entity type that runs a workflow. `workflow.d.ts` documents the API.

import * as z from 'zod';
import { entity } from './entity_type.js';
import { Rejection } from './rejection.js';

const Failure = z.object({ step: z.string(), reason: z.string(), may_have_effect: z.boolean() });

export function workflow({ summary, input, steps, removed = [] }) {
  const state = z.object({
    input: input.nullable(),
    results: z.array(z.tuple([z.string(), z.unknown()])),
    status: z.enum(['new', 'running', 'undoing', 'stopped', 'completed', 'failed']),
    failure: Failure.nullable(),
    undo_failure: Failure.nullable(),
    action: z.int().nonnegative().describe('The number of events so far. It identifies the action in progress.'),
  });
  const initial = () => ({ input: null, results: [], status: 'new', failure: null, undo_failure: null, action: 0 });
  const type = entity({ summary, state, initial });
  const names = [...steps.map((step) => step.name), ...removed];
  for (const [name, body, summary] of eventKinds(input, names)) {
    type.event(name, { summary, body }, (process, value) => Object.assign(process, next(process, name, value)));
  }
  return type
    .command('start', { summary: 'Starts the process.', argument: input }, (process, value, ctx) => {
      if (process.status !== 'new') throw new Rejection('already-started', 'The process was started before.', { status: 409 });
      advance(steps, process, ctx, 'started', value);
    })
    .command('retry', { summary: 'Continues a process that could not undo a step.' }, (process, _, ctx) => {
      if (process.status !== 'stopped') throw new Rejection('not-stopped', 'The process has not stopped.', { status: 409 });
      advance(steps, process, ctx, 'retried');
    })
    .command('continue', { summary: 'Gets the results of steps.', argument: z.unknown() }, (process, body, ctx) => {
      if (ctx.sender.kind !== 'response' && ctx.sender.name !== 'step') {
        throw new Rejection('unknown-command', 'Only the process itself sends this command.', { status: 404 });
      }
      const actionId = body.context ?? body;
      if (actionId.action === process.action) advance(steps, process, ctx, ...resultEvent(names, process, actionId, body));
    })
    .query('status', { summary: 'Returns how far the process is.', reply: state }, (process) => process);
}

function eventKinds(input, stepNames) {
  return [
    ['started', input, 'The process was started.'],
    ['step-failed', Failure, 'A step has failed, and the steps before it are undone.'],
    ['step-undone', z.string(), 'A step was undone.'],
    ['undo-failed', Failure, 'A step could not be undone.'],
    ['retried', undefined, 'The process continues to undo steps.'],
    ['step-dropped', z.string(), 'The result of a removed step has arrived.'],
    ['completed', undefined, 'All steps have results.'],
    ...stepNames.map((name) => [name, z.unknown(), 'The result of the step.']),
  ];
}

/** The state after an event. */
function next(process, name, value) {
  const { results } = process;
  const changed = (changes) => ({ ...process, action: process.action + 1, ...changes });
  const undoing = (results) => changed({ results, status: results.length ? 'undoing' : 'failed' });
  switch (name) {
    case 'started': return changed({ input: value, status: 'running' });
    case 'step-failed': return { ...undoing(value.may_have_effect ? [...results, [value.step, null]] : results), failure: value };
    case 'step-undone': return undoing(results.filter(([step]) => step !== value));
    case 'undo-failed': return changed({ undo_failure: value, status: 'stopped' });
    case 'retried': return changed({ undo_failure: null, status: 'undoing' });
    case 'completed': return changed({ status: 'completed' });
    case 'step-dropped': return changed({});
    default: return changed({ results: [...results, [name, value]] });
  }
}

/** The event for the response or timer of the action in progress. */
function resultEvent(stepNames, process, { step, is_http, is_time_limit }, { reply = null, rejection }) {
  const isRunning = process.status === 'running';
  const failed = (reason, may_have_effect) => [isRunning ? 'step-failed' : 'undo-failed', { step, reason, may_have_effect }];
  if (is_time_limit) return failed('it has reached its time limit', true);
  if (rejection) return failed(rejection.message, ['request-failed', 'response-too-large'].includes(rejection.code));
  if (is_http && reply.status >= 400) return failed(`status ${reply.status}: ${JSON.stringify(reply.body ?? null)}`, false);
  if (!isRunning) return ['step-undone', step];
  return stepNames.includes(step) ? [step, reply] : ['step-dropped', step];
}

/** Records an event. Then starts the first step without a result, or undoes the latest step. */
function advance(steps, before, ctx, name, value) {
  ctx.record(name, value);
  const process = next(before, name, value);
  const progress = { id: ctx.id, input: process.input, results: new Map(process.results) };
  if (process.status === 'running') {
    const step = steps.find(({ name }) => !progress.results.has(name));
    if (step) startAction(process, ctx, step.name, step.action(progress), step.timeLimitMs);
    else ctx.record('completed');
  } else if (process.status === 'undoing') {
    const [latest] = process.results.at(-1);
    const undo = steps.find(({ name }) => name === latest)?.undo;
    if (undo) startAction(process, ctx, latest, undo(progress));
    else advance(steps, process, ctx, 'step-undone', latest);
  }
}

function startAction(process, ctx, step, action, timeLimitMs) {
  const actionId = { step, action: process.action };
  const setTimer = (afterMs, is_time_limit) =>
    ctx.setTimer({ name: 'step', command: 'continue', afterMs, body: { ...actionId, is_time_limit } });
  if ('waitMs' in action) return setTimer(action.waitMs, false);
  const outgoing = { ...action, respondWith: 'continue', context: { ...actionId, is_http: 'url' in action } };
  if ('url' in action) {
    // The key is the same after `retry`: a service must not refund twice.
    const key = `${ctx.entityType}/${ctx.id}/${step}/${process.status === 'undoing' ? 'undo' : 'do'}`;
    const headers = Object.entries(action.headers ?? {}).map(([name, value]) => [name.toLowerCase(), value]);
    headers.unshift(['idempotency-key', key.replace(/[^!-~]+/g, encodeURIComponent)]);
    ctx.request({ ...outgoing, headers: Object.fromEntries(headers) });
  } else {
    ctx.send(outgoing);
  }
  if (timeLimitMs !== undefined) setTimer(timeLimitMs, true);
}
