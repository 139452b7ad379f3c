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

for (const id of ['.', '..']) assert.throws(() => new CartClient(process.env.URL!, id), /not usable in a URL/);
await assert.rejects(cart.addItem({ sku: 'tea', unit_price: NaN }), /unit_price is NaN/);

// No sample has such large numbers.
const digits = '1223372036854775811';
const respond = (json: string, status = 200) => (globalThis.fetch = async () => new Response(json, { status }));
respond(`{"total":123456789012345680000,"lines":{"${digits}":0.${digits}}}`);
assert.equal((await cart.contents()).total, 1.2345678901234568e20);
respond(`{"total":${digits}}`);
await assert.rejects(cart.contents(), { message: new RegExp(digits), json: `{"total":${digits}}` });
respond(`{"details":[-${digits}]}`, 409);
await assert.rejects(cart.contents(), { status: 409, details: [`-${digits}`] });
