// The entity of src/lib.rs in TypeScript.

import { Rejection, bytes, entity, response } from 'stead-sdk';
import * as z from 'zod';

const Probe = z.object({ total: z.int(), notes: z.array(z.string()) });
const Added = z.object({ amount: z.int() });
const Noted = z.object({ text: z.string() });
const Values = z.object({
  ratio: z.number(),
  flag: z.boolean(),
  items: z.array(z.uint32()),
  labels: z.record(z.string(), z.string()),
  inner: Noted.nullable(),
});
const Keyed = z.object({ key: z.string() });
const Found = z.object({
  flag: z.boolean().nullable(),
  note: Noted.nullable(),
  tags: z.array(z.string()),
  scores: z.record(z.string(), z.int()),
});

const clockSeconds = () => Math.floor(Date.now() / 1000);
const recurse = (): number => recurse() + 1;

export default entity({ state: Probe, initial: () => ({ total: 0, notes: [] }) })
  .event('added', { body: Added, aliases: ['increased'] }, (probe, { amount }) => (probe.total += amount))
  .event('noted', { body: Noted }, (probe, { text }) => probe.notes.push(text))
  .event('stamped', {}, (probe) => probe.notes.push(String(clockSeconds())))
  .command('add', { argument: Added.extend({ times: z.uint32().default(1) }), reply: z.int() }, (_, { amount, times }, ctx) => {
    while (times--) ctx.record('added', { amount });
    if (amount < 0) throw new Rejection('negative', 'It is negative.', { status: 409, details: { amount } });
    return ctx.after((probe) => probe.total);
  })
  .command('note', { argument: Noted, reply: z.array(z.string()) }, (probe, note, ctx) => {
    console.log('noting', note.text);
    ctx.record('noted', note);
    return probe.notes;
  })
  .command('stamp', { reply: z.int() }, (_, __, ctx) => {
    ctx.record('stamped');
    return clockSeconds();
  })
  .command('inspect', { reply: z.string() }, (_, __, ctx) => {
    if (ctx.randomUuid() === ctx.randomUuid() || Math.random() === Math.random()) throw new Error('not random');
    return `${ctx.entityType}/${ctx.id} ${ctx.nowMs} ${ctx.sender.kind}:${ctx.sender.name}${ctx.subject ?? ''} ${JSON.stringify(ctx.claims)}`;
  })
  .command('notify', {}, (_, __, ctx) => {
    ctx.send({ to: 'probe/2', command: 'add', body: { amount: 1 }, respondWith: 'answered', context: 'first' });
    ctx.publish('news', 'a', 7);
    const secretHeaders = { authorization: 'token' };
    ctx.request({ method: 'POST', url: 'https://example.com/', body: 7, headers: { a: 'b' }, secretHeaders, retryMs: 1000 });
    ctx.setTimer({ name: 'after', command: 'add', body: { amount: 1 }, afterMs: -1.5 });
    ctx.setTimer({ name: 'at', command: 'stamp', atMs: 5000 });
    ctx.setTimer({ name: 'every', command: 'stamp', everyMs: 60_000 });
    ctx.setTimer({ name: 'cron', command: 'stamp', cron: '0 8 * * *' });
    ctx.cancelTimer('every');
  })
  .command('answered', { argument: response(z.int(), z.string()) }, (_, { reply, rejection }, ctx) => {
    if (rejection) ctx.record('noted', { text: rejection.code });
    else ctx.record('added', { amount: reply! });
  })
  .command('observe', { argument: z.looseObject({ inner: Noted }) }, (_, { inner }, ctx) => ctx.record('noted', inner))
  .command('remove', { argument: z.boolean() }, (_, purgeEvents, ctx) => ctx.delete({ purgeEvents }))
  .command('misbehave', { argument: z.string() }, (probe, how, ctx) => {
    ctx.record('stamped');
    while (how === 'loop');
    if (how === 'recurse') recurse();
    else if (how === 'allocate') new Uint8Array(200 << 20);
    // @ts-expect-error: a command can't change the state.
    else if (how === 'change') probe.notes.push('without an event');
    // @ts-expect-error: the event has another body.
    else if (how === 'record') ctx.record('added', { text: '' });
    else throw new Error('on purpose');
  })
  .command('count', { argument: Keyed.extend({ amount: z.string() }), reply: z.string() }, (_, { key, amount }, ctx) => {
    const counts = ctx.collection('counts');
    counts.increment(key, BigInt(amount));
    if (amount === '0') throw new Rejection('zero', 'It is zero.');
    return String(counts.get(key, z.coerce.bigint()) ?? 'none');
  })
  .command('tag', { argument: Keyed }, (_, { key }, ctx) => {
    ctx.collection('flags').set(key, true);
    ctx.cancelTimer('between');
    ctx.collection('notes').set(key, { text: 'é"😀' }, { ttlMs: 1000 });
    ctx.collection('notes').set('nothing', null);
    ctx.collection('tags').add(key, 'a');
    ctx.collection('tags').add(key, 'b', { ttlMs: 1999.5 });
    ctx.collection('scores').increment(key, -2, { field: 'x' });
    ctx.collection('scores').increment(key, 3, { field: 'y', ttlMs: 3000 });
  })
  .command('untag', { argument: Keyed }, (_, { key }, ctx) => {
    ctx.collection('flags').set(key, false);
    ctx.collection('notes').delete(key);
    ctx.collection('tags').remove(key, 'a');
    ctx.collection('scores').delete(key, { field: 'x' });
  })
  .command('read-late', { reply: z.boolean() }, (_, __, ctx) => {
    ctx.record('stamped');
    return ctx.after(() => ctx.collection('counts').get('a') !== undefined);
  })
  .query('look-up', { argument: Keyed, reply: Found }, (_, { key }, ctx) => ({
    flag: ctx.collection('flags').get(key, z.boolean()) ?? null,
    note: ctx.collection('notes').get(key, Found.shape.note) ?? null,
    tags: ctx.collection('tags').get(key, Found.shape.tags) ?? [],
    scores: ctx.collection('scores').get(key, Found.shape.scores) ?? {},
  }))
  .query('state', { reply: Probe }, (probe) => probe)
  .query('echo', { argument: Values, reply: Values }, (_, values) => values)
  .query('echo-bytes', { argument: bytes, reply: bytes }, (_, data) => data);
