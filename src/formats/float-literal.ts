import { textOf } from './cells.ts';

/** Some versions of SQLite misread smaller numbers, however many digits they have. */
const minReliable = 1e-280;
const scale = 2 ** 512;

/**
 * Returns SQL for a float that old versions of SQLite also read exactly. They round twice, and so
 * misread a decimal that is almost halfway between two doubles, such as 503.844144.
 */
export function floatLiteral(value: number): string {
  if (!Number.isFinite(value)) return value > 0 ? '9e999' : '-9e999';
  if (value !== 0 && Math.abs(value) < minReliable) {
    return `(${floatLiteral(value * scale)}/${floatLiteral(scale)})`;
  }
  if (Number.isSafeInteger(value) || !isNearHalfway(value)) {
    return textOf({ type: 'float', value }) as string;
  }
  return value.toExponential(16);
}

/** Whether a relative error of 2^-60 would turn the shortest decimal into another double. */
function isNearHalfway(value: number): boolean {
  const [mantissa = '', exponent] = value.toExponential().split('e');
  const [whole, fraction = ''] = mantissa.split('.');
  const digits = BigInt(whole + fraction.padEnd(20, '0'));
  const error = digits / 2n ** 60n;
  const isSame = (near: bigint): boolean => Number(`${near}e${Number(exponent) - 20}`) === value;
  return !(isSame(digits - error) && isSame(digits + error));
}
