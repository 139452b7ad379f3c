// JSON whose integers keep their digits. An integer that a `number` would round is a `bigint`.

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[-\d][-+.\deE]*/g;
/** A `number` keeps any 15 digits. */
const LONG_INTEGER = /^(-?\d{16,})(?:\.0+)?$/;

/**
 * Parses JSON, like `JSON.parse`.
 * @param {string} text
 * @param {(key: string, value: unknown) => unknown} [reviver]
 * @param {(integer: string) => boolean} [isBigint] Which of the integers with 16 or more digits become a `bigint`.
 * @returns {unknown}
 */
export function parse(text, reviver, isBigint = isRounded) {
  const rounded = JSON.parse(text, reviver);
  if (!/\d{16}/.test(text)) return rounded;
  const quoted = text.replace(TOKEN, (token) => {
    const digits = LONG_INTEGER.exec(token)?.[1];
    return digits && isBigint(digits) ? `"${digits}"` : token;
  });
  return quoted === text ? rounded : withBigints(rounded, JSON.parse(quoted));
}

/**
 * Writes JSON, like `JSON.stringify`. A `bigint` becomes an integer.
 * @param {unknown} value
 * @returns {string | undefined}
 */
export function stringify(value) {
  try {
    return JSON.stringify(value);
  } catch {
    /** @param {string} mark */
    const marked = (mark) => JSON.stringify(value, (_, member) => (typeof member === 'bigint' ? `${mark}${member}` : member));
    // No text of the value has the mark.
    const plain = marked('');
    let number = 0;
    while (plain.includes(`#${number}#`)) number = 2 * number + plain.length;
    return marked(`#${number}#`).replace(new RegExp(`"#${number}#(-?\\d+)"`, 'g'), '$1');
  }
}

/**
 * Whether a `number` would be written with other digits.
 * @param {string} integer
 */
function isRounded(integer) {
  const [mantissa] = Number(integer).toExponential().split('e');
  return mantissa.replace('.', '').padEnd(integer.length, '0') !== integer;
}

/**
 * Replaces each number that is a string in the second value.
 * @param {unknown} rounded
 * @param {unknown} quoted
 * @returns {unknown}
 */
function withBigints(rounded, quoted) {
  if (typeof rounded === 'number' && typeof quoted === 'string') return BigInt(quoted);
  if (typeof rounded !== 'object' || rounded === null) return rounded;
  for (const [key, member] of Object.entries(rounded)) Reflect.set(rounded, key, withBigints(member, Object(quoted)[key]));
  return rounded;
}
