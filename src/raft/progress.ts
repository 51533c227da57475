import type { RaftOptions } from './options.ts';
import type { Rounds } from './rounds.ts';
import type { Entry, Index, Instant } from './types.ts';

/** The most messages that are sent at once because answers may be lost (`burst`). */
const maxBurst = 16;
const never = Number.NEGATIVE_INFINITY as Instant;

/** What the leader knows about one follower. */
export class Progress {
  /**
   * - `probe`: the leader does not know yet up to which entry the two logs are the same. It sends one message at a time
   *   to find out.
   * - `pipeline`: the logs are the same up to `match`. The leader sends messages without waiting for answers.
   * - `snapshot`: the follower needs entries that the leader does not have any more. The leader sends a snapshot.
   */
  state: 'probe' | 'pipeline' | 'snapshot' = 'probe';
  /** The follower has all entries up to this index on its disk. */
  match = 0 as Index;
  /** The next entry to send. */
  next: Index;
  /** When the follower last answered in this term. */
  heardAt: Instant;
  /** When the follower last had the whole log, or had got more of it. Updated with each heartbeat. */
  followedAt: Instant;
  /**
   * The newest round of messages in which the follower certainly accepted this leader, and the start of that round.
   * Leases and ReadIndex depend on it.
   */
  contactRound = 0;
  contactAt = never;
  /** False after the connection to the follower has broken, until the follower answers again. */
  reachable = true;
  /** The last answer of the follower has refused entries that it had acknowledged before. The answer may be an old one. */
  refusesAcknowledged = false;
  /** The follower has lost entries during this leadership: its data directory was emptied, or replaced by an old copy. */
  wentBack = false;
  /** The newest entry that the follower had when it last refused a message. */
  toldIndex = 0 as Index;
  /** See `RaftOptions.isWitness`. False until the follower has answered. */
  isWitness = false;
  /** The disk of the follower is full, so it accepts only the entries that a quorum needs. */
  lacksSpace = false;
  /** The answers of the follower have round numbers. Those of C servers have none. */
  echoes = false;
  /**
   * The follower's answers had round numbers, but the last one had none. A C server may have taken
   * its place during this term.
   */
  #hasStoppedEchoing = false;
  /** In `probe`: the last entry of the message that waits for an answer; undefined if no message waits. */
  probeEnd: Index | undefined;
  /** How many messages the follower has refused one after the other. With each, the leader goes back further in the log. */
  rejections = 0;
  /**
   * Entries for this follower that are only on the disk. `entries` is undefined while they are being read. It is empty when they could not be
   * read: the leader tries again with the next heartbeat.
   */
  fromDisk: { readonly from: Index; readonly entries: readonly Entry[] | undefined } | undefined;
  /** In `snapshot`: the last entry that the snapshot covers, and until when the leader waits for the answer. */
  snapshotIndex = 0 as Index;
  snapshotDeadline = never;
  /** In `snapshot`: the follower sends keepalives. C servers and releases before 0.3.0 do not. */
  sendsKeepalives = false;
  /**
   * When the last snapshot for the follower had left; Infinity while it leaves. Undefined: the follower got none, or has caught up since
   * (`neededFrom` in snapshots.ts).
   */
  shippedAt: Instant | undefined;
  /**
   * The average time from sending an entry until the leader knows that it is on the follower's disk; undefined before
   * the first answer.
   */
  answerMs: number | undefined;
  /** The average time from the start of a round until the follower's answer. C servers name no round. */
  roundTripMs: number | undefined;
  /** Commits do not wait for this follower, so it gets entries in batches (batching.ts). */
  getsBatches = false;
  /** When the leader last sent entries up to the end of its log. */
  sentAllAt = never;

  /** The messages with entries that the follower has not answered, in `pipeline`. */
  readonly #inflight: { lastIndex: Index; bytes: number; sentAt: Instant }[] = [];
  #inflightBytes = 0;
  /** The number of messages without an answer. Lost messages are included. */
  #unanswered = 0;
  /**
   * For followers without round numbers: when `ahead` + 1 more answers have come, one of them belongs to `round` or a
   * later one.
   */
  #probe: { round: number; ahead: number; since: Instant } | undefined;
  /** The last call of `look`: its time, and what `match` and the end of the leader's log were then. */
  #lookedAt = never;
  #lookedMatch = 0;
  #lookedLastIndex = 0;

  constructor(next: Index, now: Instant) {
    this.next = next;
    this.heardAt = now;
    this.followedAt = now;
  }

  /**
   * Updates `followedAt`. Must be called with each heartbeat. The follower is well if it has all entries that existed
   * at the last heartbeat, or has got new ones since.
   */
  look(now: Instant, lastIndex: Index): void {
    const getsOn = this.match >= this.#lookedLastIndex || this.match > this.#lookedMatch;
    if (getsOn && !this.refusesAcknowledged && this.heardAt >= this.#lookedAt)
      this.followedAt = now;
    this.#lookedAt = now;
    this.#lookedMatch = this.match;
    this.#lookedLastIndex = lastIndex;
  }

  /** Goes back to one message at a time, starting after `match`. */
  becomeProbe(): void {
    if (this.match > 0) this.next = (this.match + 1) as Index;
    this.state = 'probe';
    this.probeEnd = undefined;
    this.rejections = 0;
    this.#forgetInflight();
  }

  /**
   * The connection to the follower has broken, and messages may be lost. The leader sends only heartbeats until one is
   * answered.
   */
  becomeUnreachable(): void {
    this.reachable = false;
    if (this.state === 'snapshot') return;
    this.becomeProbe();
    this.probeEnd = (this.next - 1) as Index;
  }

  /** The follower does not have the entries up to `match` any more. The leader finds out again which ones it has. */
  forgetMatch(): void {
    this.becomeProbe();
    this.match = 0 as Index;
    this.#lookedMatch = 0;
    this.refusesAcknowledged = false;
    this.wentBack = true;
  }

  /** The disk of the follower is full. The leader sends one entry with each heartbeat, until the follower has space again. */
  awaitSpace(lastIndex: Index): void {
    this.becomeProbe();
    this.probeEnd = Math.min(this.next, lastIndex) as Index;
  }

  becomePipeline(): void {
    this.state = 'pipeline';
    // The follower already has the entries of the last message, even if they are not on its disk yet.
    this.next = (Math.max(this.match, this.probeEnd ?? 0) + 1) as Index;
    this.probeEnd = undefined;
    this.rejections = 0;
    this.#forgetInflight();
  }

  /** There is no deadline while the snapshot is being sent: the link has its own timeouts. */
  becomeSnapshot(index: Index): void {
    this.state = 'snapshot';
    this.snapshotIndex = index;
    this.snapshotDeadline = Number.POSITIVE_INFINITY as Instant;
    this.sendsKeepalives = false;
    this.shippedAt = Number.POSITIVE_INFINITY as Instant;
    this.probeEnd = undefined;
    this.#forgetInflight();
  }

  /** Whether the leader may send entries now, or must wait for answers. */
  hasCapacity(options: RaftOptions): boolean {
    if (this.state === 'probe') return this.probeEnd === undefined;
    return (
      this.state === 'pipeline' &&
      this.#inflight.length < options.maxInflightMessages &&
      this.#inflightBytes < options.maxInflightBytes
    );
  }

  /** Must be called when a message with entries was sent in `pipeline`. */
  addInflight(lastIndex: Index, bytes: number, sentAt: Instant): void {
    this.#inflight.push({ lastIndex, bytes, sentAt });
    this.#inflightBytes += bytes;
    this.next = (lastIndex + 1) as Index;
  }

  /** The follower has all entries up to `index` on its disk. Returns false if the leader knew this already. */
  reach(index: Index, now: Instant): boolean {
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
      this.answerMs = smoothed(this.answerMs, now - sentAt);
    }
    return true;
  }

  #forgetInflight(): void {
    this.#inflight.length = 0;
    this.#inflightBytes = 0;
  }

  /** Must be called for each message that was sent, with the round it belongs to. */
  sent(now: Instant, round: number): void {
    if (!this.echoes && this.#probe === undefined) {
      this.#probe = { round, ahead: this.#unanswered, since: now };
    }
    this.#unanswered++;
  }

  /** A read waits for proof that the follower accepts this leader in `round`. Count the answers from now on. */
  probeFrom(round: number, now: Instant): void {
    this.#probe = { round, ahead: this.#unanswered, since: now };
  }

  /**
   * How many heartbeats to send at once. Normally one. If a follower without round numbers has not proved the round
   * within one heartbeat interval, answers may be lost. Then more messages are sent, so that enough answers come.
   */
  burst(now: Instant, heartbeatMs: number): number {
    const probe = this.#probe;
    if (this.echoes || probe === undefined || now < probe.since + heartbeatMs) return 1;
    return this.isBeyondCounting ? 1 : probe.ahead + 1;
  }

  /**
   * The follower owes more answers than a burst of heartbeats can bring, so the leader proves a round with a new entry (`proveByEntry`
   * in reads.ts). A lost message counts as unanswered for the rest of the term, also when the follower is well again.
   */
  get isBeyondCounting(): boolean {
    return this.echoes ? this.#hasStoppedEchoing : (this.#probe?.ahead ?? 0) >= maxBurst;
  }

  /**
   * Must be called for each answer. An answer with a round number proves that the follower accepted this leader in that
   * round.
   *
   * Answers of C servers have no round number, so the leader counts them. Each message gets at most one answer. Assume
   * that 3 messages had no answer when the leader began to count. When 4 answers have come since, at least one belongs
   * to a later message. Lost answers only delay this.
   *
   * `holds` is the newest entry that the follower has.
   */
  answered(now: Instant, round: number, holds: Index, rounds: Rounds): void {
    this.heardAt = now;
    this.reachable = true;
    this.#unanswered = Math.max(0, this.#unanswered - 1);
    this.#hasStoppedEchoing = this.echoes && round === 0;
    if (round > 0) {
      this.echoes = true;
      const sentAt = rounds.startedAt(round);
      if (sentAt !== undefined) this.roundTripMs = smoothed(this.roundTripMs, now - sentAt);
      this.#contact(round, rounds);
      return;
    }
    this.#contact(rounds.newestBefore(holds), rounds);
    if (this.echoes || this.#probe === undefined) return;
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
    this.contactAt = startedAt;
  }
}

/** A moving average, in the same way as TCP computes its round-trip time (RFC 6298). */
function smoothed(before: number | undefined, sample: number): number {
  return before === undefined ? sample : before + (sample - before) / 8;
}
