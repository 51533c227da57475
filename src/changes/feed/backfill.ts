import { anySignal } from '../../base/signals.ts';
import type { Server } from '../../protocol/log.ts';
import { ClientError } from '../../wire/client-error.ts';
import { Connection } from '../../wire/connection.ts';
import type { Dial } from '../../wire/socket.ts';
import type { FeedDirectory } from './feed-directory.ts';
import type { FeedLog, Range } from './feed-log.ts';
import { keepsFeeds, type Outcome, type Piece } from './pieces.ts';
import { DamagedFeedError, decodeRecords } from './record.ts';
import type { Segment } from './segment.ts';

export interface BackfillDependencies {
  /** Returns the other members of the cluster. */
  readonly others: () => readonly Server[];
  readonly dial: Dial;
  readonly directory: Pick<FeedDirectory, 'newSegment'>;
  readonly historyOf: (database: string) => Promise<string>;
  /** Called after gaps have been at least partly filled. */
  readonly onFilled: () => void;
}

const connectWithinMs = 1000;
const responseTimeoutMs = 10_000;
/**
 * The size limit for a response. It is effectively unlimited, because a record holds at least one
 * whole row, however large.
 */
const maxResponseBytes = 2 ** 32;
/** The delay before retrying gaps that no server could fill. */
const retryAfterMs = 5000;

/**
 * Fills gaps in the change feeds by copying from other servers, one segment at a time and newest
 * first. This runs even if no client is reading, because replacing all servers one by one would
 * otherwise lose the older records.
 */
export class Backfill {
  readonly #deps: BackfillDependencies;
  readonly #steps = new Map<FeedLog, Promise<boolean>>();
  readonly #stopping = new AbortController();
  /** The servers that failed to respond. They are tried last. */
  readonly #silent = new Set<string>();
  #filling: Promise<void> | undefined;
  #retryAt = 0;

  constructor(deps: BackfillDependencies) {
    this.#deps = deps;
  }

  /**
   * Starts filling the gaps in these feeds in the background, unless that is already in progress.
   */
  fillAll(logs: readonly FeedLog[]): void {
    if (this.#filling !== undefined || performance.now() < this.#retryAt) return;
    const incomplete = logs.filter((log) => log.gapAfter(log.floor) !== undefined);
    if (incomplete.length === 0) return;
    this.#filling = this.#fill(incomplete).finally(() => {
      this.#filling = undefined;
    });
  }

  /**
   * Fills part of the newest gap in a feed. If no server has the missing range, discards the feed
   * up to the end of the gap instead. Resolves to false if a server that may have the range is
   * unavailable.
   */
  step(log: FeedLog): Promise<boolean> {
    let step = this.#steps.get(log);
    if (step === undefined) {
      step = this.#step(log).finally(() => this.#steps.delete(log));
      this.#steps.set(log, step);
    }
    return step;
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.all([this.#filling, ...this.#steps.values()]);
  }

  async #fill(logs: readonly FeedLog[]): Promise<void> {
    let steps = 0;
    for (const log of logs) {
      while (log.gapAfter(log.floor) !== undefined && (await this.step(log))) steps++;
      if (log.gapAfter(log.floor) !== undefined) this.#retryAt = performance.now() + retryAfterMs;
    }
    if (steps > 0) this.#deps.onFilled();
  }

  async #step(log: FeedLog): Promise<boolean> {
    const gap = log.gapAfter(log.floor);
    if (gap === undefined) return true;
    const rank = ({ address }: Server): number => Number(this.#silent.has(address));
    const outcomes = new Set<Outcome>();
    for (const { address, role } of this.#deps.others().toSorted((a, b) => rank(a) - rank(b))) {
      const outcome = await this.#ask(address, log, gap);
      if (outcome === 'found') return true;
      // Ignore the response of a spare. A spare does not replicate the log, so it would always
      // report that it is `behind`, and we would keep waiting for it to catch up.
      if (role !== 'spare') outcomes.add(outcome);
    }
    if (this.#stopping.signal.aborted) return false;
    if (outcomes.has('behind') && !outcomes.has('expired')) return false;
    log.raiseFloor(gap.to);
    return true;
  }

  async #ask(address: string, log: FeedLog, gap: Range): Promise<Outcome> {
    let connection: Connection | undefined;
    try {
      const signal = this.#within(connectWithinMs);
      connection = await Connection.open(address, signal, this.#deps.dial, maxResponseBytes);
      const outcome = await this.#copy(connection, log, gap);
      this.#silent.delete(address);
      return outcome;
    } catch (error) {
      if (!(error instanceof ClientError || error instanceof DamagedFeedError)) throw error;
      this.#silent.add(address);
      return 'behind';
    } finally {
      connection?.close();
    }
  }

  /** Copies the newest part of the gap from another server, at most one segment at a time. */
  async #copy(connection: Connection, log: FeedLog, gap: Range): Promise<Outcome> {
    const { directory, historyOf } = this.#deps;
    const history = await historyOf(log.database);
    if (!(await keepsFeeds(connection, this.#within(responseTimeoutMs)))) return 'lacking';
    const ask = (segment: number, offset: number): Promise<Piece> => {
      const position = { filename: log.database, history, index: gap.to, segment, offset };
      const request = { kind: 'changes', format: 2n, ...position } as const;
      return connection.ask(request, 'changes', this.#within(responseTimeoutMs));
    };
    const first = await ask(0, 0);
    if (first.outcome !== 'found') return first.outcome as Outcome;
    const from = Math.max(first.from, gap.from);
    const copy = directory.newSegment({ from, to: gap.to, mark: first.mark });
    try {
      for (let piece = first, offset = 0; await copyPiece(piece, copy); ) {
        offset += piece.records.length;
        piece = await ask(first.segment, offset);
        if (piece.segment !== first.segment) await copy.remove();
      }
      await copy.sync();
    } catch (error) {
      await copy.remove();
      throw error;
    }
    if (copy.isRemoved) return 'behind';
    log.fill(copy);
    return 'found';
  }

  #within(ms: number): AbortSignal {
    return anySignal([this.#stopping.signal, AbortSignal.timeout(ms)]);
  }
}

/**
 * Appends the received records that fall within the index range of the segment `copy`. Returns true
 * if more records may follow.
 */
async function copyPiece({ records: bytes }: Piece, copy: Segment): Promise<boolean> {
  const records = decodeRecords(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length));
  for (const record of records) {
    if (record.index > copy.to) return false;
    if (record.index > copy.from) await copy.append(record);
    else [copy.mark, copy.lastMark] = [record.mark, record.mark];
  }
  return records.length > 0 && !copy.isRemoved;
}
