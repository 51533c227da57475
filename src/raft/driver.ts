import type { Clock, Timer } from '../base/clock.ts';
import type { Logger } from '../base/logger.ts';
import type { Random } from '../base/random.ts';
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
import type { RaftStore, StateMachine, Transport, TransportEvents } from './ports.ts';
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

/** Everything that a driver needs from outside. */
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
   * Called with the outcome of each read, change and transfer, and of each refused proposal. The entries that the
   * outcome depends on were given to the state machine before.
   */
  readonly onSettle: (settlement: Settlement) => void;
  /**
   * Called when the lease of the leader was extended or has ended. `term` is the term of the leader. The call comes
   * before the messages of the same step are sent, so that local reads stop before another server can be elected.
   */
  readonly onLease: (until: Instant, term: Term) => void;
  /** Called before the machine hears of a transition. */
  readonly onTransition?: (transition: Transition) => void;
  /**
   * Resolves when the machine has applied most of what it was given. A start waits for it before it reads more of a long log. Absent: the machine
   * applies at once.
   */
  readonly machineHasCapacity?: (() => Promise<void>) | undefined;
  /** Called when the disk has failed. The process must end, because later writes to this disk cannot be trusted. */
  readonly fatal: (error: unknown) => void;
  /** Called with the newest committed entry when the machine has got it. */
  readonly onApplied?: ((entry: EntryName) => void) | undefined;
  /** Called for each event, before its effects are carried out. For the trace. */
  readonly onStep?: ((event: Event, effects: Effects) => void) | undefined;
}

/** The log gets at most one line about ignored messages in this time, because a faulty peer may send very many. */
const IGNORED_INTERVAL_MS = 10_000;

/**
 * Connects Raft to the disk, the network, the state machine and the clock. It gives events to Raft, one after the
 * other, and carries out the effects that Raft returns. The driver itself makes no decisions. It works on the main
 * thread and in a worker.
 */
export class Driver implements TransportEvents {
  readonly #deps: DriverDependencies;
  #raft: Raft | undefined;
  readonly #inbox: Event[] = [];
  #stepping = false;
  #stopped = false;
  /** What the state machine knows: this server is the leader. */
  #leads = false;
  #writesUnderWay = 0;
  /** How many snapshots the state machine is loading. */
  #restoring = 0;
  /** Called when `stop` waits and the last write is done. */
  #idle: (() => void) | undefined;
  #timer: Timer | undefined;
  #timerAt = Number.POSITIVE_INFINITY;
  #lease = Number.NEGATIVE_INFINITY as Instant;
  #appliedBytes = 0;
  #loggedIgnoredAt = Number.NEGATIVE_INFINITY;

  constructor(deps: DriverDependencies) {
    this.#deps = deps;
  }

  /** Loads the log and the newest snapshot from the disk, and then takes part in the cluster. */
  async start(): Promise<void> {
    const { clock, format, machine, options, random, store } = this.#deps;
    const loaded = await loadInto(machine, store, format);
    if (this.#stopped) return;
    this.#raft = new Raft(options, { now: clock.now(), ...loaded }, random, format);
    store.space?.onChange(() => this.#spaceChanged());
    this.#changed(this.#raft.transition);
    if (this.#lacksSpace()) this.#spaceChanged();
    this.#handle({ type: 'tick' });
  }

  /** Stops taking part in the cluster. Resolves when all started writes are done. The store stays open. */
  stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#deps.store.space?.giveUp();
    if (this.#writesUnderWay === 0) return Promise.resolve();
    return new Promise((resolve) => {
      this.#idle = resolve;
    });
  }

  /**
   * Takes a request. The outcome of a proposal is one of these: the state machine gets it with its ticket (`apply`), `onSettle`
   * gets a refusal, or a transition says that the leadership has ended. In the last case the outcome is unknown. `onSettle`
   * gets the outcome of all other requests.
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

  /** Files of the log or a snapshot are damaged: a new snapshot takes their place as soon as possible. */
  filesDamaged(): void {
    this.#handle({ type: 'filesDamaged' });
  }

  /** Asks for a snapshot before it is due: it frees the space of deleted data, or makes the next start shorter. */
  wantSnapshot(): void {
    this.#handle({ type: 'snapshotWanted' });
  }

  /** This server has little to do: the log gives its memory back. */
  rest(): void {
    this.#handle({ type: 'idle' });
  }

  /** Before this instant the leader can answer reads from its own state; -Infinity if it cannot. */
  get leaseUntil(): Instant {
    return this.#lease;
  }

  /** The data size of all entries that were given to the state machine. */
  get appliedBytes(): number {
    return this.#appliedBytes;
  }

  /** Undefined until `start` has loaded the log. */
  status(): RaftStatus | undefined {
    return this.#raft?.status();
  }

  /** Committed entries, for readers outside of Raft: see `committedFrom`. Undefined until `start` has loaded the log. */
  async committed(from: Index, maxBytes: number): Promise<CommittedRange | undefined> {
    const range = this.#raft?.committed(from, maxBytes, this.#deps.clock.now());
    if (range?.onDisk !== true) return range;
    const read = await this.#deps.store.readEntries(from, maxBytes);
    const entries = firstOf(read, 0, read.length, maxBytes);
    const committed = entries.filter(({ index }) => index <= range.commitIndex);
    return { ...range, entries: committed.length > 0 ? committed : undefined };
  }

  /** Opens the newest snapshot on the disk. The caller releases it. Undefined: there is none. */
  async openSnapshot(): Promise<Snapshot | undefined> {
    const meta = this.#raft?.snapshot;
    return meta && { meta, data: await this.#deps.store.openSnapshot(meta) };
  }

  /** The state of this server in the cluster; undefined until `start` has loaded the log. */
  get transition(): Transition | undefined {
    return this.#raft?.transition;
  }

  #lacksSpace(): boolean {
    return this.#deps.store.space?.lacking === true;
  }

  #spaceChanged(): void {
    this.#handle({ type: 'space', lacking: this.#lacksSpace() });
  }

  /** Gives an event to Raft and carries out the effects. Events that occur meanwhile wait in the inbox. */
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
      const effects = raft.step(next, this.#deps.clock.now());
      this.#deps.onStep?.(next, effects);
      this.#carryOut(effects, raft);
      next = this.#inbox.shift();
    }
    this.#stepping = false;
    this.#armTimer(raft);
  }

  /** Answers an event before the start or after the stop. This server is no leader then. */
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

  /** Carries out the effects in the order that `Effects` promises. */
  #carryOut(effects: Effects, raft: Raft): void {
    const { machine, onLease, onSettle, transport } = this.#deps;
    const { leaseUntil } = raft;
    if (leaseUntil !== this.#lease) {
      this.#lease = leaseUntil;
      onLease(leaseUntil, raft.term);
    }
    // Send before writing to the disk. These messages do not depend on the write, and the other servers need more time.
    for (const outbound of effects.send) transport.send(outbound);
    if (effects.send.length > 0 && effects.persist !== undefined) transport.flush();
    const persisted = effects.persist === undefined ? undefined : this.#persist(effects.persist);
    if (effects.restore !== undefined) void this.#restore(effects.restore, persisted);
    effects.discard?.data.release();
    const { apply, transition } = effects;
    // A leader that gives way must drop its transactions before the next leader commits entries. These have no tickets.
    const givesWay = this.#leads && transition !== undefined && transition.state !== 'leader';
    const hearsFirst =
      givesWay && apply.length > 0 && apply.every(({ ticket }) => ticket === undefined);
    if (hearsFirst) {
      for (const settlement of effects.settle) onSettle(settlement);
      this.#changed(transition);
    }
    const newest = apply.at(-1);
    if (newest !== undefined) {
      for (const { entry } of apply) this.#appliedBytes += entry.data.length;
      machine.apply(apply);
      this.#deps.onApplied?.(newest.entry);
    }
    if (!hearsFirst) for (const settlement of effects.settle) onSettle(settlement);
    if (effects.takeSnapshot !== undefined) {
      void this.#takeSnapshot(effects.takeSnapshot);
      // Entries may wait for this moment.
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
    if (now - this.#loggedIgnoredAt < IGNORED_INTERVAL_MS) return;
    this.#loggedIgnoredAt = now;
    logger.warn({ peer: from.id, address: from.address, why }, 'message of a peer ignored');
  }

  async #persist(write: Persist): Promise<void> {
    const { fatal, store, transport } = this.#deps;
    this.#writesUnderWay++;
    try {
      await store.persist(write);
    } catch (error) {
      // A write that waits for space on a full disk fails when the driver stops. That is no failure of the disk.
      const wasGivenUp = this.#stopped && this.#lacksSpace();
      this.#stopped = true;
      if (!wasGivenUp) fatal(error);
      return;
    } finally {
      this.#writesUnderWay--;
      if (this.#writesUnderWay === 0) this.#idle?.();
    }
    if (this.#stopped) return;
    for (const outbound of write.then) transport.send(outbound);
    if (this.#writesUnderWay === 0 && write.then.length > 0) transport.flush();
    this.#handle({ type: 'persisted', write: write.write });
  }

  /** Loads a snapshot of the leader into the state machine. Releases it when the disk has it too. */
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

  /** Writes a snapshot of the state machine. If this fails, the log stays long, and Raft asks for a snapshot again later. */
  async #takeSnapshot(meta: SnapshotMeta): Promise<void> {
    const { logger, machine, store } = this.#deps;
    if (this.#restoring > 0) {
      // The state machine is loading a snapshot of the leader, so it has no state to write.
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
      sizeBytes = await store.writeSnapshot({ meta, data, neededFrom });
      taken = meta;
    } catch (error) {
      logger.warn({ err: error, index: meta.index }, 'snapshot could not be written');
    }
    data?.release();
    this.#handle({ type: 'snapshotTaken', meta: taken, sizeBytes });
  }

  async #shipSnapshot({ to, term, meta }: NonNullable<Effects['shipSnapshot']>): Promise<void> {
    const { logger, store, transport } = this.#deps;
    let whole = false;
    try {
      const data = await store.openSnapshot(meta);
      try {
        whole = await transport.sendSnapshot(to, term, { meta, data });
      } finally {
        data.release();
      }
    } catch (error) {
      logger.error({ err: error, peer: to.id, index: meta.index }, 'snapshot could not be sent');
    }
    this.#handle({ type: 'snapshotShipped', to: to.id, whole });
  }

  /** If this fails for a follower, Raft gets no entries, and sends a snapshot instead. */
  async #readEntries({ bytes, from, to }: EntriesWanted): Promise<void> {
    const { fatal, logger, machineHasCapacity, options, store } = this.#deps;
    const isOwn = to === options.id;
    if (isOwn) await machineHasCapacity?.();
    let entries: readonly Entry[] = [];
    try {
      entries = await store.readEntries(from, bytes);
    } catch (error) {
      if (this.#stopped) return;
      logger.error({ err: error, index: from }, 'the log on the disk cannot be read');
    }
    if (isOwn && entries.length === 0 && !this.#stopped) {
      this.#stopped = true;
      fatal(new Error(`entry ${from} of the log cannot be read from the disk`));
    }
    this.#handle({ type: 'entriesRead', to, from, entries });
  }

  /**
   * Sets the timer for the next deadline of Raft. If the deadline moves to a later time, the timer is not changed: it
   * sets itself again when it fires.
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
