import type { Clock, Timer } from '../base/clock.ts';
import { restartNeeded } from '../base/errors.ts';
import type { Logger } from '../base/logger.ts';
import type { Random } from '../base/random.ts';
import { sleep } from '../base/sleep.ts';
import { SuspensionMeter } from '../base/suspensions.ts';
import type { CommittedRange } from './committed-log.ts';
import type {
  Effects,
  EntriesWanted,
  Event,
  Ignored,
  Persist,
  RequestEvent,
  Sender,
  Settlement,
  Transition,
} from './events.ts';
import { loadInto } from './load.ts';
import { firstOf } from './log.ts';
import type { PeerMessage } from './messages.ts';
import type { RaftOptions } from './options.ts';
import type { Loaded, RaftStore, StateMachine, Transport, TransportEvents } from './ports.ts';
import { positionIfSpared } from './quorum.ts';
import { Raft } from './raft.ts';
import type { StateFormat } from './state-format.ts';
import type { RaftStatus } from './status.ts';
import type {
  Entry,
  EntryName,
  Index,
  Instant,
  ServerId,
  Snapshot,
  SnapshotData,
  SnapshotMeta,
  Term,
} from './types.ts';

export interface DriverDependencies {
  readonly options: RaftOptions;
  readonly store: RaftStore;
  readonly transport: Transport;
  readonly machine: StateMachine;
  readonly format: StateFormat;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /**
   * Called with the outcome of every read, membership change and leadership transfer, and of every
   * rejected proposal. Any entries that the outcome depends on have already been passed to the
   * state machine.
   */
  readonly onSettle: (settlement: Settlement) => void;
  /**
   * Called when the leader's lease is extended or revoked. `term` is the leader's term. The driver
   * makes this call before it sends any messages that result from the same event, so that on
   * revocation, local reads stop before those messages can get another server elected.
   * `untilWallMs` is the same deadline on the wall clock.
   */
  readonly onLeaderLease: (until: Instant, term: Term, untilWallMs?: number) => void;
  /**
   * Called when this server's Raft state (role, term, leader, membership and so on) changes, just
   * before the state machine is told.
   */
  readonly onTransition?: (transition: Transition) => void;
  /**
   * Resolves once the state machine has applied most of its backlog. This provides backpressure
   * while a long log is replayed at startup. Omit it if the state machine applies entries
   * synchronously.
   */
  readonly machineHasCapacity?: (() => Promise<void>) | undefined;
  /**
   * Called on a disk failure. The process must exit, because later writes to this disk cannot be
   * trusted.
   */
  readonly fatal: (error: unknown) => void;
  /** Called with the latest committed entry once it is both applied and durable on this server. */
  readonly onApplied?: ((entry: EntryName) => void) | undefined;
  /** Wraps a snapshot that is sent to a follower, so that any damage found in it gets repaired. */
  readonly watchSnapshot?: ((data: SnapshotData) => SnapshotData) | undefined;
  /** Called for each event before its effects are executed. Used for tracing. */
  readonly onStep?: ((event: Event, effects: Effects) => void) | undefined;
}

/**
 * The minimum interval between warnings about peer messages that Raft ignored. Without it, a faulty
 * peer could flood the server's log output.
 */
export const ignoredIntervalMs = 10_000;

/** How long to wait before a snapshot that could not be opened is offered to a follower again. */
export const reopenDelayMs = 1000;

/**
 * Connects Raft to the disk, the network, the state machine and the clock. The driver feeds events
 * to Raft one at a time and executes the resulting effects, but makes no decisions of its own. It
 * can run on the main thread or in a worker.
 */
export class Driver implements TransportEvents {
  readonly #deps: DriverDependencies;
  readonly #suspensions: SuspensionMeter;
  /** Applied entries that `onApplied` will report once they are durable, oldest first. */
  readonly #unreported: EntryName[] = [];
  #raft: Raft | undefined;
  readonly #inbox: Event[] = [];
  #stepping = false;
  #stopped = false;
  /**
   * Whether this server was the leader in the last transition that was reported to the state
   * machine.
   */
  #leads = false;
  #writesInFlight = 0;
  /** The number of snapshot restores in progress. */
  #restoring = 0;
  /** Resolves a pending `stop` once the last write completes. */
  #idle: (() => void) | undefined;
  #timer: Timer | undefined;
  #timerAt = Number.POSITIVE_INFINITY;
  #lease = Number.NEGATIVE_INFINITY as Instant;
  #loggedIgnoredAt = Number.NEGATIVE_INFINITY;

  constructor(deps: DriverDependencies) {
    this.#deps = deps;
    this.#suspensions = new SuspensionMeter(deps.clock);
  }

  /** Loads the log and the latest snapshot from disk, then starts participating in the cluster. */
  async start(): Promise<void> {
    this.begin(await this.load());
  }

  /** The first half of `start`, which neither sends nor accepts a message. */
  load(): Promise<Loaded> {
    const { format, machine, store } = this.#deps;
    return loadInto(machine, store, format);
  }

  /** The second half of `start`. */
  begin(loaded: Loaded, isOutdated = false): void {
    const { clock, format, options, random, store } = this.#deps;
    if (this.#stopped) return;
    this.#raft = new Raft(options, { now: clock.now(), ...loaded, isOutdated }, random, format);
    store.space?.onChange(() => this.#spaceChanged());
    // The first transition admits waiting peers, whose messages must not overtake it.
    this.#stepping = true;
    this.#changed(this.#raft.transition);
    this.#stepping = false;
    if (this.#lacksSpace()) this.#spaceChanged();
    this.#handle({ type: 'tick' });
  }

  /**
   * Stops participating in the cluster. Resolves once all in-flight writes have completed. Leaves
   * the store open.
   */
  stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#deps.store.space?.giveUp();
    if (this.#writesInFlight === 0) return Promise.resolve();
    return new Promise((resolve) => {
      this.#idle = resolve;
    });
  }

  /**
   * Submits a request to Raft. A proposal ends in one of three ways:
   * - It is committed, and reaches the state machine's `apply` with its ticket.
   * - It is rejected, which `onSettle` reports.
   * - A transition reports that leadership was lost, in which case its outcome is unknown.
   *
   * All other requests complete through `onSettle`.
   */
  request(event: RequestEvent): void {
    this.#handle(event);
  }

  received(from: Sender, message: PeerMessage): void {
    this.#handle({ type: 'receive', from, message });
  }

  disconnected(peer: ServerId): void {
    this.#handle({ type: 'disconnected', peer });
  }

  unreachable(peer: ServerId): void {
    this.#handle({ type: 'unreachable', peer });
  }

  messageArriving(peer: ServerId): void {
    this.#handle({ type: 'messageArriving', peer });
  }

  snapshotArriving(from: Sender, term: Term): void {
    this.#handle({ type: 'snapshotArriving', from, term });
  }

  snapshotKeepalive(peer: ServerId, term: Term): void {
    this.#handle({ type: 'snapshotKeepalive', peer, term });
  }

  /** Reports that the data directory is behind what another member remembers of it. */
  outdated(): void {
    this.#handle({ type: 'outdated' });
  }

  /** Reports that the leader of member `from` has committed `entry` in its own term. */
  ledElsewhere(from: Sender, entry: EntryName): void {
    this.#handle({ type: 'ledElsewhere', from, entry });
  }

  /**
   * Reports that log or snapshot files are corrupt, or take too much space. A new snapshot replaces
   * them as soon as possible.
   */
  filesDamaged(): void {
    this.#handle({ type: 'filesDamaged' });
  }

  /**
   * Requests a snapshot ahead of schedule, to reclaim the space of deleted data or to speed up the
   * next startup.
   */
  wantSnapshot(): void {
    this.#handle({ type: 'snapshotWanted' });
  }

  /** Reports that the entries up to `index`, which a snapshot covers, are no longer on disk. */
  logRemoved(index: Index): void {
    this.#handle({ type: 'logRemoved', index });
  }

  /** Reports that this server is mostly idle, so that the log can free its cached entries. */
  rest(): void {
    this.#handle({ type: 'idle' });
  }

  /** The time until which the leader can serve reads locally, or -Infinity if it holds no lease. */
  get leaderLeaseUntil(): Instant {
    return this.#lease;
  }

  /** Returns Raft's current status, or undefined until `start` has loaded the log. */
  status(): RaftStatus | undefined {
    return this.#raft?.status();
  }

  /**
   * Returns committed entries to readers outside Raft (see `committedFrom`), or undefined until
   * `start` has loaded the log.
   */
  async committed(from: Index, maxBytes: number): Promise<CommittedRange | undefined> {
    const range = this.#raft?.committed(from, maxBytes, this.#deps.clock.now());
    if (range?.onDisk !== true) return range;
    const read = await this.#deps.store.readEntries(from, maxBytes);
    const entries = firstOf(read, 0, read.length, maxBytes);
    const committed = entries.filter(({ index }) => index <= range.commitIndex);
    return { ...range, entries: committed.length > 0 ? committed : undefined };
  }

  /**
   * Opens the latest snapshot on disk, or returns undefined if there is none. The caller must
   * release it.
   */
  async openSnapshot(): Promise<Snapshot | undefined> {
    const meta = this.#raft?.snapshot;
    return meta && { meta, data: await this.#deps.store.openSnapshot(meta) };
  }

  /** This server's state in the cluster, or undefined until `start` has loaded the log. */
  get transition(): Transition | undefined {
    return this.#raft?.transition;
  }

  #lacksSpace(): boolean {
    return this.#deps.store.space?.lacking === true;
  }

  #spaceChanged(): void {
    this.#handle({ type: 'space', lacking: this.#lacksSpace() });
  }

  /**
   * Feeds an event to Raft and executes the effects. Events raised in the meantime are queued in
   * the inbox.
   */
  #handle(event: Event): void {
    const raft = this.#raft;
    if (raft === undefined || this.#stopped) {
      this.#refuse(event);
      return;
    }
    this.#inbox.push(event);
    if (this.#stepping) return;
    this.#stepping = true;
    let next = this.#inbox.shift();
    while (next !== undefined && !this.#stopped) {
      const now = this.#deps.clock.now();
      const effects = raft.step(next, now, this.#suspensions.measure(now));
      this.#deps.onStep?.(next, effects);
      this.#executeEffects(effects, raft);
      next = this.#inbox.shift();
    }
    this.#stepping = false;
    this.#armTimer(raft);
  }

  /**
   * Rejects an event that arrives before `start` or after `stop`, when this server cannot be the
   * leader.
   */
  #refuse(event: Event): void {
    const { onSettle } = this.#deps;
    switch (event.type) {
      case 'propose':
        for (const { ticket } of event.proposals) {
          onSettle({ ticket, outcome: 'refused', why: 'notLeader' });
        }
        return;
      case 'read':
      case 'committed':
      case 'change':
      case 'transfer':
        onSettle({ ticket: event.ticket, outcome: 'refused', why: 'notLeader' });
        return;
      case 'receive':
        if (event.message.kind === 'installSnapshot') event.message.snapshot.data.release();
        return;
      default:
    }
  }

  /** Executes the effects in the order that `Effects` specifies. */
  #executeEffects(effects: Effects, raft: Raft): void {
    const { machine, onLeaderLease, onSettle, transport } = this.#deps;
    const { leaderLeaseUntil } = raft;
    if (leaderLeaseUntil !== this.#lease) {
      this.#lease = leaderLeaseUntil;
      onLeaderLease(leaderLeaseUntil, raft.term, this.#suspensions.toWallMs(leaderLeaseUntil));
    }
    // Send before writing to disk. These messages do not depend on the write, and sending them
    // first lets replication overlap with it.
    for (const outbound of effects.send) transport.send(outbound);
    if (effects.send.length > 0 && effects.persist !== undefined) transport.flush();
    const persisted = effects.persist === undefined ? undefined : this.#persist(effects.persist);
    if (effects.restore !== undefined) void this.#restore(effects.restore, persisted);
    effects.discard?.data.release();
    const { apply, transition } = effects;
    // When this server has just lost leadership, tell the state machine before applying any
    // entries. It must first discard the transactions that it proposed and is still waiting on.
    // Entries committed by the new leader carry no tickets, so it could not match them to those
    // transactions.
    const yields = this.#leads && transition !== undefined && transition.state !== 'leader';
    const hearsFirst =
      yields && apply.length > 0 && apply.every(({ ticket }) => ticket === undefined);
    if (hearsFirst) {
      for (const settlement of effects.settle) onSettle(settlement);
      this.#changed(transition);
    }
    const newest = apply.at(-1);
    if (newest !== undefined) {
      machine.apply(apply);
      this.#unreported.push(newest.entry);
    }
    while (this.#unreported[0] !== undefined && this.#unreported[0].index <= raft.durableIndex) {
      this.#deps.onApplied?.(this.#unreported[0]);
      this.#unreported.shift();
    }
    if (!hearsFirst) for (const settlement of effects.settle) onSettle(settlement);
    if (effects.takeSnapshot !== undefined) {
      void this.#takeSnapshot(effects.takeSnapshot);
      // Raft pauses the delivery of committed entries at the snapshot's index. Now that the
      // snapshot has been started, queue a tick so that delivery resumes.
      this.#inbox.push({ type: 'tick' });
    }
    if (effects.shipSnapshot !== undefined) void this.#shipSnapshot(effects.shipSnapshot);
    for (const wanted of effects.readEntries) void this.#readEntries(wanted);
    if (transition !== undefined && !hearsFirst) this.#changed(transition);
    if (effects.ignored !== undefined) this.#logIgnored(effects.ignored);
  }

  #changed(transition: Transition): void {
    this.#leads = transition.state === 'leader';
    this.#deps.onTransition?.(transition);
    this.#deps.machine.transition(transition);
  }

  #logIgnored({ from, why }: Ignored): void {
    const { clock, logger } = this.#deps;
    const now = clock.now();
    if (now - this.#loggedIgnoredAt < ignoredIntervalMs) return;
    this.#loggedIgnoredAt = now;
    logger.warn({ peer: from.id, address: from.address, why }, 'ignored a message from a peer');
  }

  async #persist(write: Persist): Promise<void> {
    const { fatal, store, transport } = this.#deps;
    this.#writesInFlight++;
    try {
      await store.persist(write);
    } catch (error) {
      // Stopping the driver deliberately fails any write that is still waiting for disk space. Do
      // not report that as a fatal disk error.
      const wasGivenUp = this.#stopped && this.#lacksSpace();
      this.#stopped = true;
      if (!wasGivenUp) fatal(error);
      return;
    } finally {
      this.#writesInFlight--;
      if (this.#writesInFlight === 0) this.#idle?.();
    }
    if (this.#stopped) return;
    for (const outbound of write.then) transport.send(outbound);
    if (this.#writesInFlight === 0 && write.then.length > 0) transport.flush();
    this.#handle({ type: 'persisted', write: write.write });
  }

  /**
   * Restores the state machine from the leader's snapshot, and releases the snapshot once it has
   * also been persisted.
   */
  async #restore(snapshot: Snapshot, persisted: Promise<void> | undefined): Promise<void> {
    this.#restoring++;
    try {
      await Promise.all([this.#deps.machine.restore(snapshot), persisted]);
    } catch (error) {
      this.#stopped = true;
      this.#deps.fatal(error);
    }
    this.#restoring--;
    snapshot.data.release();
  }

  /**
   * Writes a snapshot of the state machine. On failure, the log is not compacted and Raft retries
   * later.
   */
  async #takeSnapshot(meta: SnapshotMeta): Promise<void> {
    const { logger, machine, options, store } = this.#deps;
    if (this.#restoring > 0) {
      // The state machine is in the middle of restoring a snapshot from the leader, so it has no
      // consistent state to capture. Report this attempt as failed.
      this.#handle({ type: 'snapshotTaken', meta: undefined });
      return;
    }
    const taking = machine.takeSnapshot();
    const neededFrom = this.#raft?.neededFrom;
    let data: SnapshotData | undefined;
    let taken: SnapshotMeta | undefined;
    let sizeBytes = 0;
    try {
      data = await taking;
      sizeBytes = await store.writeSnapshot({
        meta,
        data,
        neededFrom,
        voterPosition: positionIfSpared(meta.configuration, options.id),
        thresholdBytes: options.snapshotThresholdBytes,
      });
      taken = meta;
    } catch (error) {
      logger.warn({ err: error, index: meta.index }, 'snapshot could not be written');
    }
    data?.release();
    this.#handle({ type: 'snapshotTaken', meta: taken, sizeBytes });
  }

  async #shipSnapshot({ to, term, meta }: NonNullable<Effects['shipSnapshot']>): Promise<void> {
    const { logger, store, transport, watchSnapshot } = this.#deps;
    let whole = false;
    let data: SnapshotData | undefined;
    try {
      data = await store.openSnapshot(meta);
      whole = await transport.sendSnapshot(to, term, { meta, data: watchSnapshot?.(data) ?? data });
    } catch (error) {
      logger.error({ err: error, peer: to.id, index: meta.index }, 'snapshot could not be sent');
    }
    if (data === undefined) await this.#replaceLostSnapshot(meta);
    else data.release();
    this.#handle({ type: 'snapshotShipped', to: to.id, whole });
  }

  /**
   * Requests a new snapshot in place of one that the store no longer has, for example because it was
   * damaged. The delay lets a successor that is being written complete, and keeps the leader from
   * retrying in a loop that never yields.
   */
  async #replaceLostSnapshot({ index }: SnapshotMeta): Promise<void> {
    await sleep(this.#deps.clock, reopenDelayMs);
    if (this.#raft?.snapshot?.index === index) this.filesDamaged();
  }

  /**
   * Reads evicted entries back from disk. If a read on behalf of a follower fails, Raft receives no
   * entries and falls back to sending a snapshot.
   */
  async #readEntries({ bytes, from, to }: EntriesWanted): Promise<void> {
    const { fatal, logger, machineHasCapacity, options, store } = this.#deps;
    const isOwn = to === options.id;
    if (isOwn) await machineHasCapacity?.();
    let entries: readonly Entry[] = [];
    try {
      entries = await store.readEntries(from, bytes);
    } catch (error) {
      if (this.#stopped) return;
      logger.error({ err: error, index: from }, 'cannot read log entries from disk');
    }
    if (isOwn && entries.length === 0 && !this.#stopped) {
      this.#stopped = true;
      const error = new Error(`entry ${from} of the log cannot be read from the disk`);
      fatal(Object.assign(error, { code: restartNeeded }));
    }
    this.#handle({ type: 'entriesRead', to, from, entries });
  }

  /**
   * Arms the timer for Raft's next deadline. If the deadline moves later, the timer is left alone
   * and rearms itself when it fires.
   */
  #armTimer(raft: Raft): void {
    const { clock } = this.#deps;
    const deadline = raft.nextDeadline;
    if (this.#stopped || deadline >= this.#timerAt) return;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#timerAt = deadline;
    this.#timer = clock.after(Math.max(0, deadline - clock.now()), () => {
      this.#timerAt = Number.POSITIVE_INFINITY;
      if (raft.nextDeadline <= clock.now()) this.#handle({ type: 'tick' });
      else this.#armTimer(raft);
    });
  }
}
