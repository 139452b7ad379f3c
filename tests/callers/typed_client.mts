// Uses the clients that `stead types` has printed.

import assert from 'node:assert/strict';
import { CartClient } from './cart.mjs';
import { ProbeClient } from './probe.mjs';

const cart = new CartClient(process.env.URL!, 'ts/é');
await cart.addItem({ sku: 'tea', unit_price: 350 }, { idempotencyKey: 'once' });
await cart.addItem({ sku: 'tea', unit_price: 350 }, { idempotencyKey: 'once' });
assert.equal((await cart.contents()).lines.tea.quantity, 1);
// @ts-expect-error: the price is missing.
await assert.rejects(cart.addItem({ sku: 'tea' }), { status: 400, code: 'malformed-body' });
await cart.discard();

const echo = await new ProbeClient(process.env.URL!, '1').echo({ ratio: 0.5, flag: true, items: [], labels: { a: '+ &' } });
assert.equal(echo.labels.a, '+ &');
