import type { Clock } from '../../base/clock.ts';
import { DqliteError } from '../../base/errors.ts';
import type { Instant, ServerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { Consensus } from '../../gateway/ports/consensus.ts';
import type { PeerStatus, RaftStatus } from '../../raft/status.ts';
import type { RaftNodeStatus } from '../consensus/raft-node.ts';

/** The disk of a leader is slow when an append takes this many times as long as the answer of the quickest voter. */
const SLOW_FACTOR = 4;
/** Appends that take less than this are never slow. Their time depends on timers and threads as much as on the disk. */
const SLOW_AT_LEAST_MS = 5;
/** The disk counts as slow after this many slow measurements in a row. */
const MEASUREMENTS = 5;
/** After a handover, or a failed attempt, this server does not hand over leadership again for this time. */
const PAUSE_MS = 60_000;
/** A successor may lack this many committed entries. They are on their way to it. */
const CAUGHT_UP_WITHIN = 1024;

/** The dependencies of `DiskHealth`. */
export interface DiskHealthDependencies {
  /** How long the disk must be slow before this server hands over leadership. 0: never. */
  readonly slowForMs: number;
  /** A voter that has not answered for this time cannot be the successor. */
  readonly electionTimeoutMs: number;
  readonly consensus: Pick<Consensus, 'latest' | 'transfer'>;
  /** The state of Raft on this server. Rejects when Raft has stopped. */
  readonly status: () => Promise<RaftNodeStatus>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A voter whose disk is much quicker than the disk of this server. `answerMs` is the time that it takes to answer. */
export interface QuickerVoter {
  readonly id: ServerId;
  readonly address: string;
  readonly answerMs: number;
}

/**
 * The voter that should lead instead of this server. Undefined when no voter is much quicker.
 *
 * Compares `appendMs`, the time of an append on this server, with the time that voters take to answer. A voter answers when
 * the same entries are on its disk. So both disks do the same work, and no fixed limit for all disks is needed.
 */
export function quickerVoter(
  raft: RaftStatus,
  appendMs: number | undefined,
  now: Instant,
  electionTimeoutMs: number,
): QuickerVoter | undefined {
  if (appendMs === undefined || appendMs < SLOW_AT_LEAST_MS) return undefined;
  const voters = raft.peers.flatMap((peer): QuickerVoter[] => {
    const { id, address, answerMs } = peer;
    const isFit = canLead(peer, raft, now - electionTimeoutMs) && answerMs !== undefined;
    return isFit && answerMs * SLOW_FACTOR <= appendMs ? [{ id, address, answerMs }] : [];
  });
  return voters.sort((a, b) => a.answerMs - b.answerMs)[0];
}

function canLead(peer: PeerStatus, { commitIndex }: RaftStatus, heardSince: number): boolean {
  const { heardAt, isWitness, lacksSpace, match, role, state } = peer;
  const isClose = match + CAUGHT_UP_WITHIN >= commitIndex && !lacksSpace;
  return role === 'voter' && !isWitness && state === 'pipeline' && heardAt > heardSince && isClose;
}

/** While this server leads: hands leadership to a quicker voter when the disk of this server stays slow. */
export class DiskHealth {
  readonly #deps: DiskHealthDependencies;
  /** How many measurements in a row were slow. */
  #slowCount = 0;
  #lastAppendMs: number | undefined;
  #pausedUntil = Number.NEGATIVE_INFINITY;
  #stopped = false;
  #wake: (() => void) | undefined;

  constructor(deps: DiskHealthDependencies) {
    this.#deps = deps;
  }

  /** Runs until `stop`. Never rejects. */
  async run(): Promise<void> {
    while (!this.#stopped && this.#deps.slowForMs > 0) {
      await this.#pause();
      if (!this.#leads()) this.#slowCount = 0;
      else if (this.#deps.clock.now() >= this.#pausedUntil) await this.#measure();
    }
  }

  stop(): void {
    this.#stopped = true;
    this.#wake?.();
  }

  #leads(): boolean {
    const { state, ready, transferring } = this.#deps.consensus.latest;
    return !this.#stopped && state === 'leader' && ready && !transferring;
  }

  async #measure(): Promise<void> {
    const { clock, electionTimeoutMs, logger, status } = this.#deps;
    try {
      const { raft, appendMs } = await status();
      if (raft === undefined || !this.#leads()) return;
      // Nothing was written since the last measurement, so there is no news of the disk.
      if (appendMs !== undefined && appendMs === this.#lastAppendMs) return;
      this.#lastAppendMs = appendMs;
      const successor = quickerVoter(raft, appendMs, clock.now(), electionTimeoutMs);
      this.#slowCount = successor === undefined ? 0 : this.#slowCount + 1;
      if (successor === undefined || this.#slowCount < MEASUREMENTS) return;
      this.#slowCount = 0;
      await this.#handOver(successor, appendMs);
    } catch (error) {
      if (!this.#stopped) logger.warn({ err: error }, 'cannot measure the speed of the disk');
    }
  }

  async #handOver({ id, address, answerMs }: QuickerVoter, appendMs?: number): Promise<void> {
    const { clock, consensus, logger } = this.#deps;
    this.#pausedUntil = clock.now() + PAUSE_MS;
    const fields = {
      appendMs: rounded(appendMs),
      successor: id,
      address,
      answerMs: rounded(answerMs),
    };
    logger.warn(fields, 'the disk of this server is slow: leadership goes to a quicker server');
    try {
      await consensus.transfer(id);
    } catch (error) {
      if (!(error instanceof DqliteError)) throw error;
      logger.warn({ err: error, successor: id }, 'leadership could not be handed over');
    }
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#deps.clock.after(this.#deps.slowForMs / MEASUREMENTS, resolve);
      this.#wake = () => {
        timer.cancel();
        resolve();
      };
    });
  }
}

function rounded(ms: number | undefined): number | undefined {
  return ms === undefined ? undefined : Math.round(ms * 10) / 10;
}
