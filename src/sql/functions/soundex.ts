import type { ScalarFunction } from './call.ts';

/** The digit of each letter from A to Z. Vowels, H, W and Y have none. */
const digits = '01230120022455012623010202';
const capitalA = 65;

/** `soundex(text)`, with the results of SQLite's optional function of that name. */
export const soundexFunction: ScalarFunction = {
  name: 'soundex',
  argumentCount: 1,
  deterministic: true,
  run(args) {
    let code = '';
    let previous = '0';
    for (const byte of args.bytes(0)) {
      // The bit 0x20 is the only difference between small letters and capitals.
      const capital = byte & ~0x20;
      const digit = digits[capital - capitalA];
      if (code === '' && digit !== undefined) code = String.fromCharCode(capital);
      else if (digit !== undefined && digit !== '0' && digit !== previous) code += digit;
      previous = digit ?? '0';
      if (code.length === 4) break;
    }
    return (code || '?').padEnd(4, '0');
  },
};
