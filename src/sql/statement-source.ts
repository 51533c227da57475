import { isBlankFrom } from '../base/sql-statements.ts';
import type { BatchReader } from '../protocol/batch.ts';
import { noParameters, ParameterCursor, type Parameters } from '../protocol/parameters.ts';

/** SQL text together with its parameters. */
export interface BoundText extends Parameters {
  readonly sql: Uint8Array;
}

/** How far a source has got: in whole steps of a batch, or else in bytes and parameters of its text. */
export interface Taken {
  readonly steps: number;
  readonly sql: number;
  readonly types: number;
  readonly values: number;
}

export const noText: BoundText = { sql: new Uint8Array(0), ...noParameters };

/**
 * The statements of a request, on any thread: those of a text, and then those of each step of a
 * batch. Only compiling a statement reveals where it ends, so the caller reports that to `advance`.
 */
export class StatementSource {
  readonly steps: BatchReader | undefined;
  /** The current text. */
  sql: Uint8Array;
  /** The start of its next statement. */
  offset = 0;
  /** Its parameters, which its statements consume from left to right. */
  cursor: ParameterCursor;
  /** False for a step that gets a response of its own. Such a step is a single statement. */
  isSilent = true;
  /** True if the current text has no statement left. */
  endsText: boolean;
  readonly #first: Parameters;
  #stepCount = 0;

  constructor(text: BoundText, steps?: BatchReader) {
    this.steps = steps;
    this.sql = text.sql;
    this.cursor = new ParameterCursor(text);
    this.endsText = isBlankFrom(text.sql, 0);
    this.#first = text;
  }

  get isDone(): boolean {
    return this.endsText && (this.steps?.remaining ?? 0) === 0;
  }

  /** What is left of the current text. */
  get rest(): BoundText {
    return { sql: this.sql.subarray(this.offset), ...this.cursor.rest };
  }

  get taken(): Taken {
    if (this.steps !== undefined) return { steps: this.#stepCount, sql: 0, types: 0, values: 0 };
    const { cursor, offset } = this;
    const types = this.#first.types.length - cursor.remaining;
    const values = this.#first.values.length - cursor.remainingBytes;
    return { steps: 0, sql: offset, types, values };
  }

  /** Advances to the next step, if the current text has ended. */
  nextText(): void {
    if (!this.endsText || this.steps === undefined) return;
    const step = this.steps.next();
    this.#stepCount++;
    this.sql = step.sql;
    this.offset = 0;
    this.cursor = new ParameterCursor(step);
    this.isSilent = step.isSilent;
    this.endsText = isBlankFrom(step.sql, 0);
  }

  /** @param tail the end of the statement that was at `offset` */
  advance(tail: number): void {
    this.offset = tail;
    this.endsText = tail === this.sql.length || isBlankFrom(this.sql, tail);
  }

  /** Skips what another thread has run, from `rest` or from the next steps. */
  skip({ sql, steps, types, values }: Taken): void {
    this.steps?.skip(steps);
    this.cursor.skip(types, values);
    this.advance(this.offset + sql);
  }
}
