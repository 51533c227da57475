import { ClientError } from '../../src/client/index.ts';
import { isOutcomeUnknown } from '../support/unknown-outcome.ts';

/** Tracks the outcomes of a program's writes, each of which has a unique number. */
export class Ledger {
  readonly #acknowledged = new Set<number>();
  readonly #refused = new Set<number>();
  readonly #inDoubt = new Set<number>();
  /** Errors that the documentation does not allow. */
  readonly surprises: string[] = [];
  #last = 0;

  get acknowledged(): number {
    return this.#acknowledged.size;
  }

  get inDoubt(): number {
    return this.#inDoubt.size;
  }

  /**
   * Runs one write and records its outcome. A `retryable` error means that nothing was executed,
   * while a lost connection leaves the write in doubt.
   */
  async write(work: (number: number) => Promise<unknown>): Promise<void> {
    const number = ++this.#last;
    try {
      await work(number);
      this.#acknowledged.add(number);
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      if (error.retryable) this.#refused.add(number);
      else if (isOutcomeUnknown(error)) this.#inDoubt.add(number);
      else this.surprises.push(`${error.code}: ${error.message}`);
    }
  }

  /**
   * Compares the database with the recorded outcomes, and describes each discrepancy.
   * @param rows the write number stored in each row of the database
   * @param each the number of rows that one write inserts
   */
  mistakes(rows: readonly number[], each = 1): string[] {
    const counts = new Map<number, number>();
    for (const number of rows) counts.set(number, (counts.get(number) ?? 0) + 1);
    const mistakes = [...this.surprises];
    const expect = (numbers: Iterable<number>, what: string, allowed: readonly number[]) => {
      for (const number of numbers) {
        const count = counts.get(number) ?? 0;
        if (!allowed.includes(count)) mistakes.push(`${what} write ${number}: ${count} rows`);
      }
    };
    expect(this.#acknowledged, 'acknowledged', [each]);
    expect(this.#refused, 'refused', [0]);
    expect(this.#inDoubt, 'doubtful', [0, each]);
    return mistakes;
  }
}
