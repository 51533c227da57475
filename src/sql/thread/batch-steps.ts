import { effectInTransaction } from '../../base/sql-kinds.ts';
import { BatchReader } from '../../protocol/batch.ts';
import { responses } from '../../protocol/responses.ts';
import { Writer } from '../../protocol/words.ts';
import type { Counts } from '../engine.ts';
import { rowsAffectedBy } from '../rows-affected.ts';
import type { FromSqlThread, Job, JobSteps, StepsRan } from './messages.ts';

/**
 * A job starts no further step after this time, and hands over the responses that it has. The
 * statement timeout, which counts from a job's last message, therefore applies to a single step.
 */
const sliceMs = 5;

/** A job starts no further step once it has buffered this much. */
const maxOutputBytes = 256 * 1024;

/** Turns the steps of a job into jobs of one statement each, and collects their responses. */
export class BatchSteps {
  /** The job of the current step. */
  readonly job: { -readonly [Field in keyof Job]: Job[Field] };
  /** The number of rows that the current step has returned, and that have not been posted. */
  #rowCount = 0;
  readonly #steps: BatchReader;
  readonly #maxBytes: number;
  readonly #output = new Writer(maxOutputBytes / 16);
  readonly #post: (message: FromSqlThread) => void;
  readonly #now: () => number;
  readonly #endsAt: number;
  #count = 0;

  constructor(
    job: Job,
    { maxBytes, records }: JobSteps,
    post: (message: FromSqlThread) => void,
    now: () => number,
  ) {
    this.job = { ...job };
    this.#steps = new BatchReader({ sql: job.sql, steps: records, parameters: job });
    this.#maxBytes = Math.min(maxBytes, maxOutputBytes);
    this.#post = post;
    this.#now = now;
    this.#endsAt = now() + sliceMs;
    this.#read(job.counts);
  }

  /** Whether another step may follow the current one in this job. */
  get continues(): boolean {
    const hasRoom = this.#output.length <= this.#maxBytes && this.job.stop[0] === 0;
    return hasRoom && this.#steps.remaining > 0 && this.#now() < this.#endsAt;
  }

  /** Takes the rows of the current step. */
  readonly add = (message: FromSqlThread): void => {
    if (message.type !== 'rows') return;
    this.#output.append(message.bytes);
    this.#rowCount += message.rowCount;
  };

  /** Answers the current step and goes to the next. Returns the number of rows that it returned. */
  advance(counts: Counts): number {
    const rowCount = this.#rowCount;
    if (this.job.rows) {
      const { rowsAffected } = this.ran(counts);
      const lastInsertId = counts.lastInsertRowid;
      responses.write(this.#output, { kind: 'stepRan', lastInsertId, rowsAffected });
    }
    this.#rowCount = 0;
    this.#read(counts);
    return rowCount;
  }

  /** Describes the job so far, given the counters after the current step. */
  ran(counts: Counts): StepsRan {
    const { job } = this;
    const rowsAffected = job.rows ? rowsAffectedBy(job.sql, job.counts, counts) : 0n;
    return { count: this.#count, isSilent: !job.rows, rowsAffected };
  }

  /**
   * Called while a step runs. If it is long, its thread may be terminated, and the error must then
   * not appear to be that of an earlier step.
   */
  flushIfDue(): void {
    if (this.#output.length > 0 && this.#now() >= this.#endsAt) this.flush(false);
  }

  /** @param isLast see `Rows.isLast` */
  flush(isLast: boolean): void {
    if (this.#output.length === 0) return;
    const bytes = new Uint8Array(this.#output.takeBytes());
    this.#post({ type: 'rows', id: this.job.id, bytes, rowCount: this.#rowCount, isLast });
    this.#rowCount = 0;
  }

  #read(counts: Counts): void {
    const { job } = this;
    const { isSilent, sql, types, values } = this.#steps.next();
    if (sql !== job.sql || isSilent === job.rows)
      job.kind = !isSilent && effectInTransaction(sql) === 'reads' ? 'read' : 'write';
    job.sql = sql;
    job.types = types;
    job.values = values;
    job.rows = !isSilent;
    job.counts = counts;
    this.#count++;
  }
}
