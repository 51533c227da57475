import type { ScalarFunction } from './call.ts';

/** The digit of each letter from A to Z. Vowels, H, W and Y have none. */
const digits = '01230120022455012623010202';
const capitalA = 65;
/** The only difference between a small ASCII letter and its capital. */
const lowerCaseBit = 0x20;
const workPerByte = 10;
const bytesPerCharge = 4096;

/** `soundex(text)`, with the results of SQLite's optional function of that name. */
export const soundexFunction: ScalarFunction = {
  name: 'soundex',
  argumentCount: 1,
  deterministic: true,
  run(call) {
    const bytes = call.bytes(0);
    let code = '';
    let previous = '0';
    // SQLite reads a C string, which ends at the first NUL.
    for (let i = 0; code.length < 4 && (bytes[i] ?? 0) !== 0; i++) {
      if (i % bytesPerCharge === bytesPerCharge - 1) call.spend(bytesPerCharge * workPerByte);
      // The first letter must be ASCII. After it, SQLite ignores the high bit of each byte, so the
      // first byte of "ü" counts as a C. Stored indexes depend on that.
      const capital = (bytes[i] ?? 0) & (code === '' ? 0xff : 0x7f) & ~lowerCaseBit;
      const digit = digitOf(capital);
      if (code === '' && digit !== undefined) code = String.fromCharCode(capital);
      else if (digit !== undefined && digit !== '0' && digit !== previous) code += digit;
      previous = digit ?? '0';
    }
    return (code || '?').padEnd(4, '0');
  },
};

/** Undefined for anything but a capital letter. */
function digitOf(byte: number): string | undefined {
  return byte >= capitalA && byte < capitalA + digits.length ? digits[byte - capitalA] : undefined;
}
