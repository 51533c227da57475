import type { ScalarFunction } from './call.ts';

/** The Soundex digit for each letter from A to Z. Vowels, H, W and Y have none, shown as 0. */
const digits = '01230120022455012623010202';
const capitalA = 65;
/** The bit that distinguishes a lowercase ASCII letter from its uppercase form. */
const lowerCaseBit = 0x20;
const workPerByte = 10;
const bytesPerCharge = 4096;

/** Implements `soundex(text)`, matching the results of SQLite's optional function of that name. */
export const soundexFunction: ScalarFunction = {
  argumentCount: 1,
  deterministic: true,
  run(call) {
    const bytes = call.bytes(0);
    let code = '';
    let previous = '0';
    // SQLite treats the argument as a C string, which ends at the first NUL.
    for (let i = 0; code.length < 4 && (bytes[i] ?? 0) !== 0; i++) {
      if (i % bytesPerCharge === bytesPerCharge - 1) call.spend(bytesPerCharge * workPerByte);
      // The first letter must be ASCII. For later bytes, SQLite ignores the high bit, so 0xC3, the
      // first byte of "ü" in UTF-8, is treated as 0x43, the letter C. This quirk has to be
      // preserved, because existing indexes depend on it.
      const capital = (bytes[i] ?? 0) & (code === '' ? 0xff : 0x7f) & ~lowerCaseBit;
      const digit = digitOf(capital);
      if (code === '' && digit !== undefined) code = String.fromCharCode(capital);
      else if (digit !== undefined && digit !== '0' && digit !== previous) code += digit;
      previous = digit ?? '0';
    }
    return (code || '?').padEnd(4, '0');
  },
};

/** Returns undefined for anything other than an uppercase letter. */
function digitOf(byte: number): string | undefined {
  return byte >= capitalA && byte < capitalA + digits.length ? digits[byte - capitalA] : undefined;
}
