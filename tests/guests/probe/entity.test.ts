// Collections in the native tests of the SDK for TypeScript.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Collection, entity } from 'stead-sdk';
import { given } from 'stead-sdk/testing';
import * as z from 'zod';
import probeType from './entity.js';

/** Runs a command that uses a collection whose key `k` has this value. */
function run(value: unknown, use: (collection: Collection) => unknown) {
  const type = entity({ state: z.object({}), initial: () => ({}) }).command('run', {}, (_, __, ctx) => void (result = use(ctx.collection('c'))));
  let result: unknown;
  const subject = given(type);
  subject.collections.c = { k: value };
  subject.when('run');
  return result;
}

test('a test sets values and expects updates', () => {
  const probe = given(probeType);
  assert.equal(probe.when('count', { key: 'constructor', amount: '1' }).reply, 'none');
  probe.collections = { counts: { a: 2n ** 63n - 1n }, flags: { a: false }, tags: { a: ['x'] } };
  const { reply, effects } = probe.when('count', { key: 'a', amount: '-9007199254740993' });
  assert.equal(reply, '9223372036854775807');
  assert.deepEqual(effects, [['update-collection', { collection: 'counts', key: 'a', increment: -9007199254740993n }]]);
  assert.deepEqual(probe.query('look-up', { key: 'a' }), { flag: false, note: null, tags: ['x'], scores: {} });
  assert.throws(() => probe.when('read-late'), /while events are applied/);
});

test('a value is exact, or an error names its key', () => {
  // A number would be written with these digits, but is 2^60.
  const count = 1152921504606847000n;
  assert.deepEqual(run({ count }, (c) => c.get('k')), { count });
  assert.equal(run(count, (c) => c.get('k', z.coerce.bigint())), count);
  assert.equal(run(1e20, (c) => c.get('k', z.number())), 1e20);
  assert.equal(run(null, (c) => c.get('k')), null);
  assert.throws(() => run(count, (c) => c.get('k', z.int())), /the value of c\/k/);
});

test('an update that would change its meaning is refused', () => {
  const mistakes: [(collection: Collection) => void, RegExp][] = [
    [(c) => c.increment('k', 2 ** 53), /safe integer/],
    [(c) => c.increment('k', 0.5), /safe integer/],
    [(c) => c.increment('k', 2n ** 63n), /64 bits/],
    [(c) => c.set('k', undefined), /needs a JSON value/],
    [(c) => c.set('k', 1, { ttlMs: NaN }), /positive/],
    [(c) => c.set('k', 1, { ttlMs: 0 }), /positive/],
    [(c) => c.remove('k', 1, { ttlMs: 1 } as never), /only for/],
    [(c) => c.delete('k', 'x' as never), /options/],
    [(c) => c.delete('k', { fields: 'x' } as never), /options/],
    [(c) => c.delete('k', { field: null } as never), /a field must be a string/],
    [(c) => c.get(1 as never), /a key must be a string/],
  ];
  for (const [mistake, reason] of mistakes) assert.throws(() => run(1, mistake), reason);
});
