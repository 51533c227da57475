import { ClientError, Connection, type Dial } from '../../../packages/client/src/internal.ts';
import type { Server } from '../../protocol/log.ts';
import { type Support, supportOf } from './pieces.ts';
import type { StoredFormat } from './record.ts';

export interface FormatChoiceDependencies {
  /** Returns the other members of the cluster. */
  readonly others: () => readonly Server[];
  readonly dial: Dial;
  /** Called once, when this server starts writing format 2. */
  readonly onUpgrade: () => void;
}

const responseTimeoutMs = 1000;
/** The interval between background polls of the members. */
const askAgainMs = 1000;

/**
 * Decides which record format this server writes. Members backfill gaps with each other's records,
 * and release 0.2.0 cannot read format 2, so format 2 is enabled only once all members support it.
 * The upgrade is irreversible.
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

  /**
   * The record format for the next commit. On a server without stored feeds, it is undefined until
   * the other members have been asked which formats they support.
   */
  get format(): StoredFormat | undefined {
    return this.#format;
  }

  /**
   * Polls the members, unless format 2 is already enabled. Resolves to the format for the next
   * commit.
   */
  ask(): Promise<StoredFormat> {
    if (this.#format === 2) return Promise.resolve(2);
    this.#asking ??= this.#askAll().finally(() => {
      this.#asking = undefined;
      this.#askedAt = performance.now();
    });
    return this.#asking;
  }

  /** Starts a background poll if one is due. Has no effect once format 2 is enabled. */
  keepAsking(): void {
    if (performance.now() - this.#askedAt >= askAgainMs) void this.ask();
  }

  /** Enables format 2. Call this before storing a format 2 record from another member. */
  upgrade(): void {
    if (this.#format === 2) return;
    this.#format = 2;
    this.#deps.onUpgrade();
  }

  /** Resolves once no poll is in flight. */
  async settled(): Promise<void> {
    await this.#asking;
  }

  async #askAll(): Promise<StoredFormat> {
    const responses = await Promise.all(
      this.#deps.others().map(({ address }) => this.#askOne(address)),
    );
    // If a member does not respond, assume that it runs an older release only if this server
    // already writes format 1. Always assuming so would hold a new cluster with one server down at
    // format 1, which does not preserve the types of values.
    const mayBeOlder =
      responses.includes('older') || (this.#format === 1 && responses.includes('silent'));
    if (responses.includes('upgraded') || !mayBeOlder) this.upgrade();
    this.#format ??= 1;
    return this.#format;
  }

  async #askOne(address: string): Promise<Support | 'silent'> {
    const signal = AbortSignal.timeout(responseTimeoutMs);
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
