import { statementSpans } from '../../../../src/base/sql-statements.ts';
import { isUnknownOutcome } from '../api.ts';
import { runScript } from '../sql.ts';
import { type Outcome, outcomeOf } from './outcome.ts';

/** What the user has asked to run. */
export interface Script {
  readonly text: string;
  /** The line of the editor in which `text` starts. */
  readonly firstLine: number;
  /** SQL to put in front of each statement. */
  readonly prefix: string;
}

/** A request to repeat a write this soon is probably a double click, or a key that is held down. */
const accidentMs = 1000;

/** One execution of a script. It belongs to no component, so it continues on other pages. */
export class ScriptRun {
  /** Undefined while the script is running. */
  outcome: Outcome | undefined;
  tookMs = 0;
  readonly finished: Promise<void>;
  readonly #script: Script;
  readonly #stopped = new AbortController();
  #touchedAt = 0;

  constructor(database: string, script: Script) {
    this.#script = script;
    this.finished = this.#run(database);
  }

  stop(): void {
    this.#stopped.abort();
  }

  /** Notes a request to run a script next, and returns why it might repeat a write by accident. */
  repeatWarningFor({ prefix, text }: Script): string | undefined {
    if (text !== this.#script.text || prefix !== this.#script.prefix) return undefined;
    if (this.outcome?.isUnknown) return 'Its last run may or may not have been committed.';
    const isSoon = Date.now() - this.#touchedAt < accidentMs;
    this.#touchedAt = Date.now();
    const isAccident = isSoon && this.outcome?.hasCommitted;
    return isAccident ? 'It has just run, and its writes are committed.' : undefined;
  }

  async #run(database: string): Promise<void> {
    const { firstLine, prefix, text } = this.#script;
    const statements = Array.from(statementSpans(text), ({ end, line, start }) => ({
      sql: prefix + text.slice(start, end),
      line: firstLine + line - 1,
    }));
    const texts = statements.map(({ sql }) => sql);
    const began = performance.now();
    this.outcome = await runScript(database, texts, this.#stopped.signal).then(
      (report) => outcomeOf(statements, report),
      (error: Error) => this.#withoutReport(error),
    );
    this.tookMs = performance.now() - began;
    this.#touchedAt = Date.now();
  }

  #withoutReport(error: Error): Outcome {
    const isUnknown = isUnknownOutcome(error);
    const stopped = isUnknown
      ? 'The outcome is unknown: the script may have committed some or all of its writes before it stopped.'
      : 'Stopped.';
    const problem = this.#stopped.signal.aborted ? stopped : error.message;
    return { steps: [], problem, reminder: undefined, hasCommitted: false, isUnknown };
  }
}
