import type { Clock } from '../../../base/clock.ts';
import { DqliteError } from '../../../base/errors.ts';
import type { Instant, ServerId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Consensus } from '../../../gateway/ports/consensus.ts';
import type { PeerStatus, RaftStatus } from '../../../raft/status.ts';
import type { RaftNodeStatus } from '../../consensus/raft-node.ts';

/**
 * A leader's disk counts as slow if appending to its own log takes this many times as long as the
 * fastest other voter takes to acknowledge entries.
 */
const slowFactor = 4;
/**
 * Appends faster than this never count as slow, because timers and thread scheduling affect them as
 * much as the disk does.
 */
const minSlowMs = 5;
/**
 * The number of consecutive measurements that must find the leader's disk slow before it hands over
 * leadership.
 */
const measurementCount = 5;
/** The cooldown after a leadership handover, whether or not it succeeded. */
const pauseMs = 60_000;
/**
 * The maximum number of committed entries by which a voter may lag and still take over as leader.
 * Some lag is allowed because entries may be in flight.
 */
const caughtUpWithin = 1024;

export interface DiskHealthDependencies {
  /**
   * How long the disk must stay slow before this server hands over leadership. 0 disables the
   * handover.
   */
  readonly slowForMs: number;
  /** A voter that has not responded for this long is not chosen as the next leader. */
  readonly electionTimeoutMs: number;
  readonly consensus: Pick<Consensus, 'latest' | 'transfer'>;
  /** Returns the local Raft status. Rejects if Raft has stopped. */
  readonly status: () => Promise<RaftNodeStatus>;
  /** If given, the disk is measured only while this index advances. */
  readonly appliedIndex?: () => number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * A voter whose disk is much faster than this server's. `responseMs` is its acknowledgement latency.
 */
export interface QuickerVoter {
  readonly id: ServerId;
  readonly address: string;
  readonly responseMs: number;
}

/**
 * Returns the voter that should take over from this server, or undefined if none is much faster.
 *
 * The local append latency, `appendMs`, is compared with each voter's acknowledgement latency. A
 * voter acknowledges once the same entries are durable on its disk, so both disks do the same work
 * and no absolute threshold is needed.
 */
export function quickerVoter(
  raft: RaftStatus,
  appendMs: number | undefined,
  now: Instant,
  electionTimeoutMs: number,
): QuickerVoter | undefined {
  if (appendMs === undefined || appendMs < minSlowMs) return undefined;
  const voters = raft.peers.flatMap((peer): QuickerVoter[] => {
    const { id, address, responseMs } = peer;
    const isFit = canLead(peer, raft, now - electionTimeoutMs) && responseMs !== undefined;
    return isFit && responseMs * slowFactor <= appendMs ? [{ id, address, responseMs }] : [];
  });
  return voters.sort((a, b) => a.responseMs - b.responseMs)[0];
}

function canLead(peer: PeerStatus, { commitIndex }: RaftStatus, heardSince: number): boolean {
  const { heardAt, isWitness, lacksSpace, match, role, state } = peer;
  const isClose = match + caughtUpWithin >= commitIndex && !lacksSpace;
  return role === 'voter' && !isWitness && state === 'pipeline' && heardAt > heardSince && isClose;
}

/**
 * Transfers leadership to a faster voter if this server is the leader and its disk is persistently
 * slow.
 */
export class DiskHealth {
  readonly #deps: DiskHealthDependencies;
  /** The number of consecutive slow measurements. */
  #slowCount = 0;
  #lastAppendMs: number | undefined;
  #measuredIndex: number | undefined;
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
    const index = this.#deps.appliedIndex?.();
    if (index !== undefined && index === this.#measuredIndex) return;
    this.#measuredIndex = index;
    try {
      const { raft, appendMs } = await status();
      if (raft === undefined || !this.#leads()) return;
      // Skip this measurement if the latency is unchanged, which means that nothing has been
      // written since the last measurement. Otherwise a single slow append would be counted twice.
      if (appendMs !== undefined && appendMs === this.#lastAppendMs) return;
      this.#lastAppendMs = appendMs;
      const successor = quickerVoter(raft, appendMs, clock.now(), electionTimeoutMs);
      this.#slowCount = successor === undefined ? 0 : this.#slowCount + 1;
      if (successor === undefined || this.#slowCount < measurementCount) return;
      this.#slowCount = 0;
      await this.#handOver(successor, appendMs);
    } catch (error) {
      if (!this.#stopped) logger.warn({ err: error }, 'cannot measure the speed of the disk');
    }
  }

  async #handOver({ id, address, responseMs }: QuickerVoter, appendMs?: number): Promise<void> {
    const { clock, consensus, logger } = this.#deps;
    this.#pausedUntil = clock.now() + pauseMs;
    const fields = {
      appendMs: rounded(appendMs),
      successor: id,
      address,
      answerMs: rounded(responseMs),
    };
    logger.warn(
      fields,
      'the disk of this server is slow: transferring leadership to a faster server',
    );
    try {
      await consensus.transfer(id);
    } catch (error) {
      if (!(error instanceof DqliteError)) throw error;
      logger.warn({ err: error, successor: id }, 'leadership could not be handed over');
    }
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#deps.clock.after(this.#deps.slowForMs / measurementCount, resolve);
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
