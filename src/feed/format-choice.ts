import { Connection } from '../../packages/client/src/connection.ts';
import { ClientError } from '../../packages/client/src/errors.ts';
import type { Dial } from '../../packages/client/src/socket.ts';
import type { Server } from '../protocol/log.ts';
import { type Support, supportOf } from './pieces.ts';
import type { StoredFormat } from './record.ts';

/** The dependencies of `FormatChoice`. */
export interface FormatChoiceDependencies {
  /** The members without this server. */
  readonly others: () => readonly Server[];
  readonly dial: Dial;
  /** Called once, when this server begins to write format 2. */
  readonly onUpgrade: () => void;
}

const answerWithinMs = 1000;
/** The pause between two rounds of questions in the background. */
const askAgainMs = 1000;

/**
 * Decides in which format this server records. Members fill their gaps with each other's records, and release 0.2.0 cannot read format 2, so
 * that format begins once all members know it. There is no way back.
 */
export class FormatChoice {
  readonly #deps: FormatChoiceDependencies;
  #format: StoredFormat | undefined;
  #asking: Promise<StoredFormat> | undefined;
  #askedAt = Number.NEGATIVE_INFINITY;

  /** @param stored the format of the feeds on disk, if there are any */
  constructor(deps: FormatChoiceDependencies, stored: StoredFormat | undefined) {
    this.#deps = deps;
    this.#format = stored;
  }

  /** The format of the next commit. Undefined until a server without stored feeds has asked the members. */
  get format(): StoredFormat | undefined {
    return this.#format;
  }

  /** Asks the members, unless format 2 has begun. Resolves with the format of the next commit. */
  ask(): Promise<StoredFormat> {
    if (this.#format === 2) return Promise.resolve(2);
    this.#asking ??= this.#askAll().finally(() => {
      this.#asking = undefined;
      this.#askedAt = performance.now();
    });
    return this.#asking;
  }

  /** Asks in the background from time to time, until format 2 has begun. */
  keepAsking(): void {
    if (performance.now() - this.#askedAt >= askAgainMs) void this.ask();
  }

  /** Begins format 2. Call this before storing a record of that format from another member. */
  upgrade(): void {
    if (this.#format === 2) return;
    this.#format = 2;
    this.#deps.onUpgrade();
  }

  /** Resolves when no question is under way. */
  async settled(): Promise<void> {
    await this.#asking;
  }

  async #askAll(): Promise<StoredFormat> {
    const answers = await Promise.all(
      this.#deps.others().map(({ address }) => this.#askOne(address)),
    );
    // A silent member counts as old only where there has been a sign of the older release. Otherwise a new cluster with one server down
    // would have no typed feed.
    const mayBeOlder =
      answers.includes('older') || (this.#format === 1 && answers.includes('silent'));
    if (answers.includes('upgraded') || !mayBeOlder) this.upgrade();
    this.#format ??= 1;
    return this.#format;
  }

  async #askOne(address: string): Promise<Support | 'silent'> {
    const signal = AbortSignal.timeout(answerWithinMs);
    let connection: Connection | undefined;
    try {
      connection = await Connection.open(address, signal, this.#deps.dial);
      return await supportOf(connection, signal);
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      return 'silent';
    } finally {
      connection?.close();
    }
  }
}
