import { RE2JS, RE2JSException } from 're2js';
import { DqliteError } from '../../base/errors.ts';
import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import { sqlError } from '../own-sql.ts';
import type { Calls, ScalarFunction } from './call.ts';

/** As for LIKE and GLOB. */
const maxPatternLength = 50_000;
/** So many patterns stay compiled. */
const keptPatterns = 16;

/**
 * What one call may take while its statement is confined to short steps: the length of the pattern, and the length of the text
 * times the instructions of the pattern. Anything more moves the statement to an SQL thread.
 */
const confined = { patternLength: 200, steps: 50_000 } as const;

/** `text REGEXP pattern`, with the syntax of RE2. The time is linear in the text, whatever the pattern is. */
export function regexpFunction(calls: Calls): ScalarFunction {
  const compiled = new Map<string, RE2JS>();
  const compile = (pattern: string): RE2JS => {
    const [oldest = ''] = compiled.keys();
    if (compiled.size === keptPatterns) compiled.delete(oldest);
    const expression = compileChecked(pattern);
    compiled.set(pattern, expression);
    return expression;
  };
  return {
    name: 'regexp',
    argumentCount: 2,
    deterministic: true,
    run(args, context) {
      if (args.isNull(0) || args.isNull(1)) return null;
      const [pattern, text] = [args.text(0), args.text(1)];
      const isConfined = calls.connectionOf(context).confined;
      if (isConfined && pattern.length > confined.patternLength) throw tooLong();
      const expression = compiled.get(pattern) ?? compile(pattern);
      if (isConfined && expression.programSize() * text.length > confined.steps) throw tooLong();
      return expression.test(text) ? 1n : 0n;
    },
  };
}

function compileChecked(pattern: string): RE2JS {
  if (pattern.length > maxPatternLength) {
    throw sqlError(`REGEXP pattern too long: more than ${maxPatternLength} characters`);
  }
  try {
    return RE2JS.compile(pattern);
  } catch (error) {
    // A RangeError: the pattern is nested so deeply that it has exhausted the stack.
    if (!(error instanceof RE2JSException || error instanceof RangeError)) throw error;
    throw sqlError(`REGEXP: ${error.message.slice(0, 300)}`);
  }
}

function tooLong(): DqliteError {
  return DqliteError.fromSqlite(resultCode.tooBig, 'string or blob too big');
}
