// The cart of src/lib.rs in TypeScript. Prices are in minor units (cents).

import { type Immutable, Rejection, entity } from 'stead-sdk';
import * as z from 'zod';

const QUANTITY_MAX = 999, LINES_MAX = 200, UNIT_PRICE_MAX = 100_000_000;

const Unsigned = z.int().nonnegative();
const Lines = z.record(z.string(), z.object({ quantity: z.uint32(), unit_price: Unsigned }));
const Cart = z.object({ lines: Lines, checked_out_at_ms: Unsigned.nullable() });
const Contents = z.object({ lines: Lines, total: Unsigned, checked_out: z.boolean() });
const Item = z.object({ sku: z.string(), quantity: z.uint32().default(1), unit_price: Unsigned });
const Removal = z.object({ sku: z.string(), quantity: z.uint32().nullish() });
type Cart = Immutable<z.output<typeof Cart>>;

export default entity({
  summary: 'A shopping cart: articles with their quantities, until it is checked out.',
  state: Cart,
  initial: () => ({ lines: {}, checked_out_at_ms: null }),
})
  .event('item-added', { body: Item }, (cart, { sku, quantity, unit_price }) => {
    cart.lines[sku] = { quantity: quantityOf(cart, sku) + quantity, unit_price };
  })
  .event('item-removed', { body: Item.omit({ unit_price: true }) }, (cart, { sku, quantity }) => {
    if (quantity < quantityOf(cart, sku)) cart.lines[sku].quantity -= quantity;
    else delete cart.lines[sku];
  })
  .event('checked-out', { body: z.object({ at_ms: Unsigned }) }, (cart, { at_ms }) => {
    cart.checked_out_at_ms = at_ms;
  })
  .command('add-item', { summary: 'Adds an article at its current price.', argument: Item, reply: Contents }, (cart, item, ctx) => {
    checkOpen(cart);
    // An object can't have the key __proto__.
    if (!item.sku.trim() || item.sku.length > 64 || item.sku === '__proto__') throw implausible('sku');
    if (item.unit_price > UNIT_PRICE_MAX) throw implausible('unit_price');
    const present = quantityOf(cart, item.sku);
    if (!present && Object.keys(cart.lines).length >= LINES_MAX) {
      throw new Rejection('too-many-lines', `A cart holds at most ${LINES_MAX} different articles.`);
    }
    if (!item.quantity || present + item.quantity > QUANTITY_MAX) throw outOfRange(present + item.quantity);
    ctx.record('item-added', item);
    return ctx.after(contents);
  })
  .command('remove-item', { summary: 'Removes an article, or some pieces.', argument: Removal, reply: Contents }, (cart, { sku, quantity }, ctx) => {
    checkOpen(cart);
    const present = quantityOf(cart, sku);
    if (!present) throw new Rejection('unknown-item', `There is no "${sku}" in the cart.`, { status: 404, details: { sku } });
    quantity ??= present;
    if (!quantity || quantity > present) throw outOfRange(quantity);
    ctx.record('item-removed', { sku, quantity });
    return ctx.after(contents);
  })
  .command('check-out', { summary: 'Buys the contents.', reply: Contents }, (cart, _, ctx) => {
    checkOpen(cart);
    if (!Object.keys(cart.lines).length) throw new Rejection('empty', 'There is nothing in the cart to check out.', { status: 409 });
    ctx.record('checked-out', { at_ms: ctx.nowMs });
    return ctx.after(contents);
  })
  .command('discard', { summary: 'Deletes the cart with its events.' }, (cart, _, ctx) => {
    checkOpen(cart);
    ctx.delete({ purgeEvents: true });
  })
  .query('contents', { summary: 'Returns the articles and their total price.', reply: Contents }, contents);

function contents({ lines, checked_out_at_ms }: Cart) {
  const total = Object.values(lines).reduce((sum, line) => sum + line.quantity * line.unit_price, 0);
  return { lines, total, checked_out: checked_out_at_ms !== null };
}

function quantityOf(cart: Cart, sku: string) {
  return Object.hasOwn(cart.lines, sku) ? cart.lines[sku].quantity : 0;
}

function checkOpen(cart: Cart) {
  if (cart.checked_out_at_ms !== null) throw new Rejection('already-checked-out', 'The cart has been checked out already.', { status: 409 });
}

function implausible(field: string) {
  return new Rejection('implausible-item', `The ${field} is not one that an article can have.`, { details: { field } });
}

function outOfRange(quantity: number) {
  return new Rejection('quantity-out-of-range', `A cart holds 1 to ${QUANTITY_MAX} of an article.`, { details: { quantity } });
}
