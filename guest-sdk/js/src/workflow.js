// The entity type that runs a workflow. `workflow.d.ts` documents the API.

import * as z from 'zod';
import { entity } from './entity_type.js';
import { stringify } from './json.js';
import { Rejection } from './rejection.js';

const Failure = z.object({ step: z.string(), reason: z.string(), may_have_effect: z.boolean() });

const TIME_LIMIT = 'it has reached its time limit';
const LATE_RESPONSE = 'its response has come after its time limit';
/** Ends the reason of a failed undo, so that `retry` sends the same key. */
const ESCAPED_KEYS = ' (idempotency keys end with /escaped)';
/** How long the host repeats a request by default. */
const RETRY_MS = 60_000;

export function workflow({ summary, input, steps, removed = [] }) {
  const results = z.array(z.tuple([z.string(), z.unknown()]));
  const status = z.object({
    input: input.nullable(),
    results,
    status: z.enum(['new', 'running', 'undoing', 'stopped', 'completed', 'failed']),
    failure: Failure.nullable(),
    undo_failure: Failure.nullable(),
    action: z.int().nonnegative().describe('The number of events so far. It identifies the action in progress.'),
  });
  // The results of steps that were undone after a time limit. A repeated undo may need them.
  const state = status.extend({ undone: results.optional() });
  const initial = () => ({ input: null, results: [], status: 'new', failure: null, undo_failure: null, action: 0 });
  const type = entity({ summary, state, initial });
  const names = [...steps.map((step) => step.name), ...removed];
  for (const [name, body, summary] of eventKinds(input, names)) {
    type.event(name, { summary, body }, (process, value) => Object.assign(process, next(process, name, value)));
  }
  return type
    .command('start', { summary: 'Starts the process.', argument: input }, (process, value, ctx) => {
      if (process.status !== 'new') throw new Rejection('already-started', 'The process was started before.', { status: 409 });
      advance({ steps, ctx, isEscaped: ctx.id.includes('%') }, process, 'started', value);
    })
    .command('retry', { summary: 'Continues a process that could not undo a step.' }, (process, _, ctx) => {
      if (process.status !== 'stopped') throw new Rejection('not-stopped', 'The process has not stopped.', { status: 409 });
      advance({ steps, ctx, isEscaped: process.undo_failure.reason.endsWith(ESCAPED_KEYS) }, process, 'retried');
    })
    .command('continue', { summary: 'Gets the results of steps.', argument: z.unknown() }, (process, body, ctx) => {
      if (ctx.sender.kind !== 'response' && ctx.sender.name !== 'step') {
        throw new Rejection('unknown-command', 'Only the process itself sends this command.', { status: 404 });
      }
      const actionId = body.context ?? body;
      const run = { steps, ctx, isEscaped: actionId.is_escaped };
      if (isInProgress(process, actionId)) advance(run, process, ...resultEvent(run, names, process, actionId, body));
      else if (ctx.sender.kind === 'response') takeLateResponse(run, process, actionId, body);
    })
    .query('status', { summary: 'Returns how far the process is.', reply: status }, (process) => ({ ...process, undone: undefined }));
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
    case 'step-undone': {
      const after = undoing(results.filter(([step]) => step !== value));
      if (![TIME_LIMIT, LATE_RESPONSE].includes(process.failure?.reason)) return after;
      return { ...after, undone: [...process.undone ?? [], ...results.filter(([step]) => step === value)] };
    }
    case 'undo-failed': return changed({ undo_failure: value, status: 'stopped' });
    case 'retried': return changed({ undo_failure: null, status: 'undoing' });
    case 'completed': return changed({ status: 'completed' });
    case 'step-dropped': return changed({});
    default: return changed({ results: [...results, [name, value]] });
  }
}

/** Whether the process waits for an action. The event for a late response doesn't end the undo of another step. */
function isInProgress({ action, status, failure }, actionId) {
  const isInterrupted = status === 'undoing' && failure.reason === LATE_RESPONSE && failure.step !== actionId.step;
  return actionId.action === action || (isInterrupted && actionId.action === action - 1);
}

/** Why an action has failed, and whether it may have taken effect. Nothing if it has succeeded. */
function findFailure({ is_http, is_time_limit }, { reply, rejection }) {
  if (is_time_limit) return { reason: TIME_LIMIT, may_have_effect: true };
  if (rejection) return { reason: rejection.message, may_have_effect: ['request-failed', 'response-too-large'].includes(rejection.code) };
  if (!is_http || (reply.status >= 200 && reply.status < 300)) return undefined;
  const { status, body = null } = reply;
  return { reason: `status ${status}: ${stringify(body)}`, may_have_effect: status === 302 || status === 303 || status > 501 };
}

/** The event for the response or timer of the action in progress. */
function resultEvent({ steps, ctx, isEscaped }, stepNames, process, actionId, body) {
  const { step, deadline_ms } = actionId;
  const failure = findFailure(actionId, body);
  if (process.status !== 'running') {
    return failure ? ['undo-failed', { step, ...failure, reason: failure.reason + (isEscaped ? ESCAPED_KEYS : '') }] : ['step-undone', step];
  }
  // A success that can't be undone counts, however late it is.
  if (ctx.nowMs >= deadline_ms && (failure || findUndo(steps, step))) return ['step-failed', { step, reason: TIME_LIMIT, may_have_effect: true }];
  if (failure) return ['step-failed', { step, ...failure }];
  return stepNames.includes(step) ? [step, body.reply ?? null] : ['step-dropped', step];
}

/** Undoes a step again that may have taken effect after its undo. */
function takeLateResponse(run, process, actionId, body) {
  const { step } = actionId;
  if (process.failure?.step !== step || process.failure.reason !== TIME_LIMIT) return;
  if (findFailure(actionId, body)?.may_have_effect === false) return;
  const undoing = process.status === 'undoing' ? process.results.at(-1)[0] : undefined;
  if (undoing === step) {
    // Requests to one receiver are sent in order, so such an undo is still to come.
    const undo = findUndo(run.steps, step)?.(progressOf(run, process));
    if (receiver(undo?.url ?? undo?.to) === receiver(body.from)) return;
  }
  if (process.status === 'stopped') process = record(run, process, 'retried');
  const proceed = undoing === undefined || undoing === step ? advance : record;
  proceed(run, process, 'step-failed', { step, reason: LATE_RESPONSE, may_have_effect: true });
}

const findUndo = (steps, step) => steps.find(({ name }) => name === step)?.undo;

const progressOf = ({ ctx }, process) => ({ id: ctx.id, input: process.input, results: new Map([...process.undone ?? [], ...process.results]) });

/** The host of a URL, or the address of an entity. */
const receiver = (target = '') => (/^https?:/.test(target) ? target.split('/')[2] : target);

/** Records an event, and returns the state after it. */
function record({ ctx }, process, name, value) {
  ctx.record(name, value);
  return next(process, name, value);
}

/** Records an event. Then starts the first step without a result, or undoes the latest step. */
function advance(run, before, name, value) {
  const process = record(run, before, name, value);
  const progress = progressOf(run, process);
  if (process.status === 'running') {
    const step = run.steps.find(({ name }) => !progress.results.has(name));
    if (step) startAction(run, process, step.name, step.action(progress), step.timeLimitMs);
    else run.ctx.record('completed');
  } else if (process.status === 'undoing') {
    const [latest] = process.results.at(-1);
    const undo = findUndo(run.steps, latest);
    if (undo) startAction(run, process, latest, undo(progress));
    else advance(run, process, 'step-undone', latest);
  }
}

function startAction(run, process, step, action, timeLimitMs) {
  const { ctx } = run;
  const actionId = { step, action: process.action, is_escaped: run.isEscaped || undefined };
  const setTimer = (afterMs, is_time_limit) =>
    ctx.setTimer({ name: 'step', command: 'continue', afterMs, body: { ...actionId, is_time_limit } });
  if ('waitMs' in action) return setTimer(action.waitMs, false);
  const outgoing = { ...action, respondWith: 'continue', context: { ...actionId, is_http: 'url' in action } };
  if (!('url' in action)) {
    ctx.send(outgoing);
    if (timeLimitMs !== undefined) setTimer(timeLimitMs, true);
    return;
  }
  if (timeLimitMs !== undefined) {
    // The host ends the request at the time limit. With a timer, the undo could overtake an attempt.
    outgoing.context.deadline_ms = Math.ceil(ctx.nowMs + timeLimitMs);
    if (timeLimitMs < (action.retryMs ?? RETRY_MS)) outgoing.retryMs = timeLimitMs;
  }
  const headers = Object.entries(action.headers ?? {}).map(([name, value]) => [name.toLowerCase(), value]);
  ctx.request({ ...outgoing, headers: Object.fromEntries([['idempotency-key', idempotencyKey(run, process, step)], ...headers]) });
}

/** The key is the same after `retry`: a service must not refund twice. */
function idempotencyKey({ ctx, isEscaped }, { status, failure }, step) {
  const what = status === 'running' ? 'do' : failure.reason === LATE_RESPONSE && failure.step === step ? 'undo-again' : 'undo';
  const key = `${ctx.entityType}/${ctx.id}/${step}/${what}`;
  return (isEscaped ? `${key.replaceAll('%', '%25')}/escaped` : key).replace(/[^!-~]+/g, encodeURIComponent);
}
