import type { DatabaseConnection } from '../../client/internal.ts';
import type { BatchWriter } from '../../protocol/batch.ts';

/** A transaction that has sent this much is taken to be a large load. */
const minLoadBytes = 1024 ** 2;
/** The number of later steps that such a load announces, since it does not know how many follow. */
const manySteps = 2 ** 20;

/**
 * Sends the INSERTs of one transaction, for a dump or a table import. A large load announces itself,
 * so that the server moves it to an SQL thread early. Otherwise the first 16 MiB would hold up the
 * main thread, and then run a second time on that thread.
 */
export class RowBatches {
  #sentBytes = 0;

  /**
   * Runs a batch until a step fails, and returns the number of inserted rows.
   * @param onStep called for each step that has succeeded
   */
  send(
    connection: DatabaseConnection,
    batch: BatchWriter,
    signal: AbortSignal | undefined,
    onStep: () => void,
  ): Promise<bigint> {
    this.#sentBytes += batch.sizeBytes;
    const following = this.#sentBytes < minLoadBytes ? 0 : manySteps;
    const take = (_: number, { done }: { readonly done: boolean }): void => {
      if (done) onStep();
    };
    return connection.batch(batch.finish(), batch.count, signal, take, following);
  }
}
