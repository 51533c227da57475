import type { RaftOptions } from './options.ts';
import type { Rounds } from './rounds.ts';
import type { Entry, Index, Instant } from './types.ts';

/**
 * The maximum number of heartbeats that the leader sends to one follower at once, to make up for
 * messages whose responses were lost. See `burst`.
 */
export const maxBurst = 16;
const never = Number.NEGATIVE_INFINITY as Instant;

/** A follower's replication progress, as seen by the leader. */
export class Progress {
  /**
   * - `probe`: the leader does not know yet where the two logs diverge, and sends one message at a
   *   time to find out.
   * - `pipeline`: the logs match up to `match`. The leader sends messages without waiting for
   *   responses.
   * - `snapshot`: the follower needs entries that the leader has compacted, so the leader is
   *   sending a snapshot.
   */
  state: 'probe' | 'pipeline' | 'snapshot' = 'probe';
  /** The follower has durably stored all entries up to this index. */
  match = 0 as Index;
  /** The index of the next entry to send. */
  next: Index;
  /** When the follower last responded in this term. */
  heardAt: Instant;
  /** When the follower was last caught up or making progress. Updated on every heartbeat. */
  followedAt: Instant;
  /**
   * The latest round in which the follower is known to have accepted this leader. A round is a
   * sequence number that the leader puts in its messages (see rounds.ts). ReadIndex relies on it.
   */
  contactRound = 0;
  /**
   * The follower votes for no other server before this time, which includes `Core.suspendedMs`.
   */
  promisedUntil = never;
  /** Whether the follower's last response asked for admission (see admission.ts). */
  awaitsAdmission = false;
  /** The nonce of the follower's latest request for admission, and the index of its barrier. */
  admissionNonce = 0;
  admissionIndex = 0 as Index;
  /** A follower that has consented to the election counts at once, but votes only from here on. */
  catchUpIndex = 0 as Index;
  /**
   * Whether the nonce has yet to be echoed. It is echoed once per response, because the follower
   * may restart with a release that cannot decode it.
   */
  isEchoDue = false;
  /**
   * False from the time the connection to the follower breaks until the follower responds again.
   */
  reachable = true;
  /**
   * Whether the follower's last response rejected entries that it had previously acknowledged. The
   * response may simply be stale.
   */
  refusesAcknowledged = false;
  /**
   * Whether the follower has lost entries during this leadership, because its data directory was
   * wiped or replaced with an old copy.
   */
  lostEntries = false;
  /** The last index that the follower reported in its most recent rejection. */
  reportedLastIndex = 0 as Index;
  /** See `RaftOptions.isWitness`. False until the follower has responded. */
  isWitness = false;
  /**
   * Whether the follower's disk is full, in which case it only accepts entries that are needed for
   * a quorum.
   */
  lacksSpace = false;
  /**
   * Whether the follower copies the round number (the leader's message sequence number) from each
   * message into its response. C dqlite servers do not.
   */
  echoesRounds = false;
  /** Whether the follower has sent a `Standing`, which C servers never do. */
  reportsStanding = false;
  /**
   * Whether the follower's last response lacked the round number, although earlier ones echoed it.
   * The follower may have been restarted as a C dqlite server during this term.
   */
  #hasStoppedEchoing = false;
  /** In `probe`: the last index of the message in flight, or undefined if there is none. */
  probeEnd: Index | undefined;
  /** The number of consecutive rejections. The leader backs up further in the log with each one. */
  rejections = 0;
  /**
   * Evicted entries read back from disk for this follower. `entries` is undefined while the read is
   * in flight. It is empty if the read failed, in which case the leader retries on the next
   * heartbeat.
   */
  fromDisk: { readonly from: Index; readonly entries: readonly Entry[] | undefined } | undefined;
  /** In `snapshot`: the last index that the snapshot covers, and the deadline for the response. */
  snapshotIndex = 0 as Index;
  snapshotDeadline = never;
  /**
   * In the `snapshot` state: whether the follower sends keepalives while it receives and stores the
   * snapshot. C dqlite servers do not.
   */
  sendsKeepalives = false;
  /**
   * When the leader finished sending the last snapshot to this follower, or Infinity while it is
   * still sending. Undefined if none was sent or the follower has since caught up (see `neededFrom`
   * in snapshots.ts).
   */
  shippedAt: Instant | undefined;
  /**
   * The average time from sending an entry until the follower acknowledges it as durable. Undefined
   * before the first acknowledgement.
   */
  responseMs: number | undefined;
  /**
   * The average round-trip time to the follower, measured from the start of a round of messages to
   * the response that echoes the round's number. Undefined for C dqlite servers, which do not echo
   * it.
   */
  roundTripMs: number | undefined;
  /**
   * Whether this follower is sent entries in batches, because commits do not depend on it (see
   * batching.ts).
   */
  getsBatches = false;
  /** When the leader last sent this follower everything up to the end of its log. */
  sentAllAt = never;

  /** In `pipeline`: the unacknowledged messages that carry entries. */
  readonly #inflight: { lastIndex: Index; bytes: number; sentAt: Instant }[] = [];
  #inflightBytes = 0;
  /** The number of messages without a response, including lost ones. */
  #outstanding = 0;
  /**
   * Used with a follower whose responses do not include the round number (C dqlite), to prove that
   * it has received a message from `round`. `ahead` messages were still unanswered when `round`
   * began, so once `ahead` + 1 more responses have arrived, at least one of them must answer a
   * message from `round` or later.
   */
  #probe: { round: number; ahead: number; since: Instant } | undefined;
  /**
   * The time of the last `checkProgress` call, and the values of `match` and the leader's last index at that
   * time.
   */
  #lookedAt = never;
  #lookedMatch = 0;
  #lookedLastIndex = 0;

  constructor(next: Index, now: Instant) {
    this.next = next;
    this.heardAt = now;
    this.followedAt = now;
  }

  /**
   * Updates `followedAt`. Must be called on every heartbeat. The follower counts as healthy if it
   * has every entry that existed at the previous heartbeat, or has made progress since.
   */
  checkProgress(now: Instant, lastIndex: Index): void {
    const getsOn = this.match >= this.#lookedLastIndex || this.match > this.#lookedMatch;
    if (getsOn && !this.refusesAcknowledged && this.heardAt >= this.#lookedAt)
      this.followedAt = now;
    this.#lookedAt = now;
    this.#lookedMatch = this.match;
    this.#lookedLastIndex = lastIndex;
  }

  /** Reverts to sending one message at a time, starting after `match`. */
  becomeProbe(): void {
    if (this.match > 0) this.next = (this.match + 1) as Index;
    this.state = 'probe';
    this.probeEnd = undefined;
    this.rejections = 0;
    this.#forgetInflight();
  }

  /**
   * Handles a broken connection to the follower, which may have lost messages. The leader sends
   * only heartbeats until it receives a response.
   */
  becomeUnreachable(): void {
    this.reachable = false;
    if (this.state === 'snapshot') return;
    this.becomeProbe();
    this.probeEnd = (this.next - 1) as Index;
  }

  /**
   * Resets `match` after the follower has lost acknowledged entries, so that the leader probes its
   * log from scratch.
   */
  forgetMatch(): void {
    this.becomeProbe();
    this.match = 0 as Index;
    this.#lookedMatch = 0;
    this.refusesAcknowledged = false;
    this.lostEntries = true;
  }

  /**
   * Throttles a follower whose disk is full to one entry per heartbeat, until it has free space
   * again.
   */
  awaitSpace(lastIndex: Index): void {
    this.becomeProbe();
    this.probeEnd = Math.min(this.next, lastIndex) as Index;
  }

  becomePipeline(): void {
    this.state = 'pipeline';
    // Resume after the entries that were sent in the last probe message. The follower has received
    // them, even if it has not acknowledged them as durable yet.
    this.next = (Math.max(this.match, this.probeEnd ?? 0) + 1) as Index;
    this.probeEnd = undefined;
    this.rejections = 0;
    this.#forgetInflight();
  }

  /**
   * Enters the `snapshot` state. No deadline applies while the snapshot is being sent, because the
   * link has its own timeouts.
   */
  becomeSnapshot(index: Index): void {
    this.state = 'snapshot';
    this.snapshotIndex = index;
    this.snapshotDeadline = Number.POSITIVE_INFINITY as Instant;
    this.sendsKeepalives = false;
    this.shippedAt = Number.POSITIVE_INFINITY as Instant;
    this.probeEnd = undefined;
    this.#forgetInflight();
  }

  /** Returns whether the leader may send more entries now, or must wait for acknowledgements. */
  hasCapacity(options: RaftOptions): boolean {
    if (this.state === 'probe') return this.probeEnd === undefined;
    return (
      this.state === 'pipeline' &&
      this.#inflight.length < options.maxInflightMessages &&
      this.#inflightBytes < options.maxInflightBytes
    );
  }

  /** Must be called after sending a message with entries in the `pipeline` state. */
  addInflight(lastIndex: Index, bytes: number, sentAt: Instant): void {
    this.#inflight.push({ lastIndex, bytes, sentAt });
    this.#inflightBytes += bytes;
    this.next = (lastIndex + 1) as Index;
  }

  /**
   * Records that the follower has durably stored all entries up to `index`. Returns false if this
   * was already known.
   */
  advanceMatch(index: Index, now: Instant): boolean {
    if (index <= this.match) return false;
    this.match = index;
    this.next = Math.max(this.next, index + 1) as Index;
    let freed = 0;
    let sentAt = now;
    for (const message of this.#inflight) {
      if (message.lastIndex > index) break;
      this.#inflightBytes -= message.bytes;
      sentAt = message.sentAt;
      freed++;
    }
    if (freed > 0) {
      this.#inflight.splice(0, freed);
      this.responseMs = smoothed(this.responseMs, now - sentAt);
    }
    return true;
  }

  #forgetInflight(): void {
    this.#inflight.length = 0;
    this.#inflightBytes = 0;
  }

  /** Must be called for every message sent, with the round that it belongs to. */
  sent(now: Instant, round: number): void {
    if (!this.echoesRounds && this.#probe === undefined) {
      this.#probe = { round, ahead: this.#outstanding, since: now };
    }
    this.#outstanding++;
  }

  /**
   * Starts counting the follower's responses afresh, because a read needs confirmation that the
   * follower still accepts this leader in `round`. Counting is how the leader gets that
   * confirmation from a follower that does not echo round numbers (see `responded`).
   */
  probeFrom(round: number, now: Instant): void {
    this.#probe = { round, ahead: this.#outstanding, since: now };
  }

  /**
   * Returns how many heartbeats to send at once, which is normally one. A follower that does not
   * echo round numbers confirms a round only by sending enough responses (see `responded`). If it
   * has not done so within one heartbeat interval, some responses may have been lost, so extra
   * heartbeats are sent to elicit the missing number.
   */
  burst(now: Instant, heartbeatMs: number): number {
    const probe = this.#probe;
    if (this.echoesRounds || probe === undefined || now < probe.since + heartbeatMs) return 1;
    return this.needsEntryProof ? 1 : probe.ahead + 1;
  }

  /**
   * Whether the leader must append a log entry to confirm that this follower still accepts it (see
   * `proveByEntry` in reads.ts). For a follower that does not echo round numbers, the leader
   * normally counts responses instead, but that fails once more are missing than a burst of
   * heartbeats can make up for. A lost message stays in the count of missing responses for the rest
   * of the term, even after the follower recovers.
   */
  get needsEntryProof(): boolean {
    return this.echoesRounds ? this.#hasStoppedEchoing : (this.#probe?.ahead ?? 0) >= maxBurst;
  }

  /** How many extensions (see `StateFormat`) the follower knows, judging by its responses. */
  get knownExtensions(): number {
    return this.reportsStanding ? 2 : Number(this.echoesRounds);
  }

  /**
   * Must be called for every response. A response that echoes a round number proves that the
   * follower accepted this leader in that round.
   *
   * C servers do not echo rounds, so the leader counts their responses instead. Each message yields
   * at most one response. Suppose that 3 messages were outstanding when counting began: after 4
   * more responses, at least one must belong to a later message. Lost responses only delay the
   * proof.
   *
   * `holds` is the index of the follower's latest entry.
   */
  responded(now: Instant, round: number, holds: Index, rounds: Rounds): void {
    this.heardAt = now;
    this.reachable = true;
    this.#outstanding = Math.max(0, this.#outstanding - 1);
    this.#hasStoppedEchoing = this.echoesRounds && round === 0;
    if (round > 0) {
      this.echoesRounds = true;
      const sentAt = rounds.startedAt(round);
      if (sentAt !== undefined) this.roundTripMs = smoothed(this.roundTripMs, now - sentAt);
      this.#contact(round, rounds);
      return;
    }
    this.#contact(rounds.newestBefore(holds), rounds);
    if (this.echoesRounds || this.#probe === undefined) return;
    if (this.#probe.ahead > 0) {
      this.#probe.ahead--;
      return;
    }
    this.#contact(this.#probe.round, rounds);
    this.#probe = undefined;
  }

  #contact(round: number, rounds: Rounds): void {
    const startedAt = rounds.startedAt(round);
    if (startedAt === undefined || round <= this.contactRound) return;
    this.contactRound = round;
  }
}

/** Updates a moving average the way TCP smooths its round-trip time (RFC 6298). */
function smoothed(before: number | undefined, sample: number): number {
  return before === undefined ? sample : before + (sample - before) / 8;
}
