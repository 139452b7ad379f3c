// The account of src/lib.rs in TypeScript. Amounts are in minor units (cents).

import { type Immutable, Rejection, entity } from 'stead-sdk';
import * as z from 'zod';

const AMOUNT_MAX = 1e12, BALANCE_MAX = 1e15, HOLDS_MAX = 1000;

const Unsigned = z.int().nonnegative();
const Holds = z.record(z.string(), z.object({ amount: Unsigned, placed_at_ms: Unsigned }));
const Account = z.object({ balance: Unsigned, holds: Holds });
const Balance = z.object({ balance: Unsigned, held: Unsigned, available: Unsigned });
const Placed = Balance.extend({ hold: z.string() });
const Amount = z.object({ amount: Unsigned });
const HoldName = z.object({ hold: z.string() });
const NewHold = Amount.extend({ hold: z.string().nullish() });
const Capture = HoldName.extend({ amount: Unsigned.nullish() });
type Account = Immutable<z.output<typeof Account>>;

export default entity({ summary: 'A bank account that is never overdrawn.', state: Account, initial: () => ({ balance: 0, holds: {} }) })
  .event('deposited', { body: Amount }, (account, { amount }) => {
    account.balance += amount;
  })
  .event('withdrawn', { body: Amount }, (account, { amount }) => {
    account.balance -= amount;
  })
  .event('hold-placed', { body: HoldName.extend({ amount: Unsigned, at_ms: Unsigned }) }, (account, { hold, amount, at_ms }) => {
    account.holds[hold] = { amount, placed_at_ms: at_ms };
  })
  .event('hold-released', { body: HoldName }, (account, { hold }) => {
    delete account.holds[hold];
  })
  .event('hold-captured', { body: HoldName.extend({ amount: Unsigned }) }, (account, { hold, amount }) => {
    delete account.holds[hold];
    account.balance -= amount;
  })
  .event('closed', {}, () => {})
  .command('deposit', { summary: 'Deposits money.', argument: Amount, reply: Balance }, (account, { amount }, ctx) => {
    checkAmount(amount);
    if (account.balance + amount > BALANCE_MAX) throw conflict('balance-too-high', `An account holds at most ${BALANCE_MAX}.`);
    ctx.record('deposited', { amount });
    return ctx.after(totals);
  })
  .command('withdraw', { summary: "Withdraws money that isn't held.", argument: Amount, reply: Balance }, (account, { amount }, ctx) => {
    checkAvailable(account, amount);
    ctx.record('withdrawn', { amount });
    return ctx.after(totals);
  })
  .command('place-hold', { summary: 'Reserves money.', argument: NewHold, reply: Placed }, (account, { amount, hold }, ctx) => {
    checkAvailable(account, amount);
    hold ??= ctx.randomUuid();
    // An object can't have the key __proto__.
    if (!hold || hold.length > 64 || hold === '__proto__') throw new Rejection('bad-hold-name', "A hold's name has 1 to 64 characters.");
    if (Object.hasOwn(account.holds, hold)) throw conflict('hold-exists', `There is a hold "${hold}" already.`, { hold });
    if (Object.keys(account.holds).length >= HOLDS_MAX) throw conflict('too-many-holds', `An account has at most ${HOLDS_MAX} holds.`);
    ctx.record('hold-placed', { hold, amount, at_ms: ctx.nowMs });
    return ctx.after((account) => ({ hold, ...totals(account) }));
  })
  .command('release-hold', { summary: "Releases a hold's money.", argument: HoldName, reply: Balance }, (account, { hold }, ctx) => {
    findHold(account, hold);
    ctx.record('hold-released', { hold });
    return ctx.after(totals);
  })
  .command('capture-hold', { summary: "Withdraws a hold's money.", argument: Capture, reply: Balance }, (account, { hold, amount }, ctx) => {
    const held = findHold(account, hold).amount;
    amount ??= held;
    checkAmount(amount);
    if (amount > held) throw conflict('exceeds-hold', `${amount} is more than the ${held} held.`, { requested: amount, held });
    ctx.record('hold-captured', { hold, amount });
    return ctx.after(totals);
  })
  .command('close', { summary: 'Closes an empty account. Its events stay readable.' }, ({ balance }, _, ctx) => {
    if (balance > 0) throw conflict('not-empty', `The account still has ${balance}.`, { balance });
    ctx.record('closed');
    ctx.delete();
  })
  .query('balance', { summary: 'Returns the balance and its held and available parts.', reply: Balance }, totals)
  .query('holds', { summary: 'Returns the holds.', reply: Holds }, (account) => account.holds);

function totals({ balance, holds }: Account) {
  const held = Object.values(holds).reduce((sum, hold) => sum + hold.amount, 0);
  return { balance, held, available: balance - held };
}

function findHold({ holds }: Account, hold: string) {
  if (Object.hasOwn(holds, hold)) return holds[hold];
  throw new Rejection('unknown-hold', `There is no hold "${hold}".`, { status: 404, details: { hold } });
}

function checkAmount(amount: number) {
  if (amount < 1 || amount > AMOUNT_MAX) throw new Rejection('amount-out-of-range', `An amount is 1 to ${AMOUNT_MAX}.`, { details: { amount } });
}

function checkAvailable(account: Account, requested: number) {
  checkAmount(requested);
  const { available } = totals(account);
  if (requested > available) throw conflict('insufficient-funds', `Only ${available} is available.`, { requested, available });
}

function conflict(code: string, message: string, details?: object) {
  return new Rejection(code, message, { status: 409, details });
}
