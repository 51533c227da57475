import { statementSpans } from '../../../../src/base/sql-statements.ts';
import { isUnknownOutcome } from '../api.ts';
import { type Result, runSql, ScriptStopped } from '../sql.ts';
import { type Fate, fatesOf } from './fates.ts';

interface Statement {
  readonly sql: string;
  readonly line: number;
}

/** How a script ended. */
export interface Outcome {
  /** The statements that succeeded. */
  readonly steps: readonly { result: Result; line: number; fate: Fate | undefined }[];
  readonly problem: string | undefined;
  /** Whether the script may have committed more than `steps` shows. */
  readonly isUnknown: boolean;
  readonly tookMs: number;
}

/** A request to repeat a write this soon is probably a double click, or a key that is held down. */
const accidentMs = 1000;

/** One execution of a script. It belongs to no component, so it continues on other pages. */
export class ScriptRun {
  /** Undefined while the script is running. */
  outcome: Outcome | undefined;
  readonly finished: Promise<void>;
  readonly #text: string;
  readonly #stopped = new AbortController();
  #touchedAt = 0;

  /** @param prefix SQL to put in front of each statement */
  constructor(database: string, script: string, prefix: string) {
    this.#text = prefix + script;
    const statements = Array.from(statementSpans(script), ({ end, line, start }) => ({
      sql: prefix + script.slice(start, end),
      line,
    }));
    this.finished = outcomeOf(database, statements, this.#stopped.signal).then((outcome) => {
      this.outcome = outcome;
      this.#touchedAt = Date.now();
    });
  }

  stop(): void {
    this.#stopped.abort();
  }

  /** Notes a request to run `text` next, and returns why it might repeat a write by accident. */
  doubtAbout(text: string): string | undefined {
    if (text !== this.#text) return undefined;
    if (this.outcome?.isUnknown) return 'Its last run may or may not have been committed.';
    const isSoon = Date.now() - this.#touchedAt < accidentMs;
    this.#touchedAt = Date.now();
    const hasWritten = this.outcome?.steps.some(({ fate }) => fate === 'committed');
    return isSoon && hasWritten ? 'It has just run, and its writes are committed.' : undefined;
  }
}

async function outcomeOf(
  database: string,
  statements: readonly Statement[],
  signal: AbortSignal,
): Promise<Outcome> {
  const began = performance.now();
  const texts = statements.map(({ sql }) => sql);
  let error: Error | undefined;
  const results = await runSql(database, texts, signal).catch((thrown: Error) => {
    error = thrown;
    return thrown instanceof ScriptStopped ? thrown.results : [];
  });
  const isUnknown = isUnknownOutcome(error);
  const fates = fatesOf(texts.slice(0, results.length));
  const steps = results.map((result, at) => ({
    result,
    line: statements[at]?.line ?? 1,
    fate: fates[at] === 'open' && !isUnknown ? ('rolled back' as const) : fates[at],
  }));
  const stopped = isUnknown
    ? 'The outcome is unknown: the script may have committed some or all of its writes before it stopped.'
    : 'Stopped.';
  const problem = error && (signal.aborted ? stopped : problemOf(error, statements));
  return { steps, problem, isUnknown, tookMs: performance.now() - began };
}

/** Describes where a script failed, and what happened to its other statements. */
function problemOf(error: Error, statements: readonly Statement[]): string {
  if (!(error instanceof ScriptStopped)) return error.message;
  const { failed, message, wasOpen } = error;
  if (failed === undefined) return `${message}, so the open transaction was rolled back.`;
  if (statements.length === 1) return message;
  const location = `Statement ${failed + 1} of ${statements.length}, line ${statements[failed]?.line}`;
  const rolledBack =
    wasOpen && !isUnknownOutcome(error) ? ', and its open transaction was rolled back' : '';
  return `${location}: ${message}. The script stopped there${rolledBack}.`;
}
