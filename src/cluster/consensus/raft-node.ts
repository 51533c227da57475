import { Socket } from 'node:net';
import type { Readable } from 'node:stream';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Instant, Term } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { Random } from '../../base/random.ts';
import { noTrace, type Trace } from '../../base/trace.ts';
import type { EntryName } from '../../protocol/log.ts';
import type { Milestone, MoveRules } from '../../protocol/milestones.ts';
import { Driver, type DriverDependencies } from '../../raft/driver.ts';
import type { Persist, Sender, Transition } from '../../raft/events.ts';
import type { RaftOptions } from '../../raft/options.ts';
import type { Loaded, RaftStore } from '../../raft/ports.ts';
import type { RaftStatus } from '../../raft/status.ts';
import {
  tracedDecisions,
  tracedEvents,
  tracedStore,
  tracedTransport,
} from '../../raft/traced-ports.ts';
import { sqlStateFormat } from '../../vfs/checkpoint/sql-state-format.ts';
import type { Introduction } from '../peers/introduction.ts';
import type { Dial } from '../peers/peer-dial.ts';
import type { PeerLimits } from '../peers/peer-limits.ts';
import type { PeerQueries } from '../peers/peer-queries.ts';
import { type PeerStatus, Peers } from '../peers/peers.ts';
import { AppendTimes } from './append-times.ts';
import { Backlog } from './backlog.ts';
import { MilestoneTracker, type MilestoneTrackerDependencies } from './milestone-tracker.ts';
import { RaftCounter, type RaftCounts } from './raft-counts.ts';

/** One server's Raft and peer settings. This is plain data, so it can be sent to another thread. */
export interface RaftNodeOptions {
  /**
   * This server's id and address. The address must exactly match this server's address in the Raft
   * configuration (the member list).
   */
  readonly self: Sender;
  /** The addresses of the servers that this server was configured to join. */
  readonly join: readonly string[];
  readonly raft: RaftOptions;
  readonly peers: PeerLimits;
  /**
   * How many bytes from peers may be queued for the disk and the state machine before this server
   * stops reading from peers.
   */
  readonly backlogBytes: number;
}

export interface RaftNodeDependencies
  extends Pick<
    DriverDependencies,
    'machine' | 'onSettle' | 'onLeaderLease' | 'onApplied' | 'watchSnapshot' | 'fatal'
  > {
  readonly store: RaftStore;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Connects to other servers. Tests substitute fake sockets. */
  readonly dial?: Dial;
  readonly trace?: Trace;
  /** Queries other servers about their cluster. Tests substitute a fake for the client library. */
  readonly queries?: PeerQueries;
  /** See `PeersDependencies.listed`. */
  readonly listed?: () => Promise<readonly string[]>;
}

/** Where a data directory is running. */
export interface Place extends Pick<MilestoneTrackerDependencies, 'host'> {
  readonly isPinned: boolean;
}

/** Raft's view of this server and its peers. */
export interface RaftNodeStatus {
  /** Undefined until the log is loaded. */
  readonly raft: RaftStatus | undefined;
  readonly peers: readonly PeerStatus[];
  /** See `Peers.wasDialed`. */
  readonly wasDialed: boolean;
  /** See `MovedMembers.refusal`. */
  readonly refusedMove: string | undefined;
  /** Undefined until `load` has finished. */
  readonly rules: MoveRules | undefined;
  /** See `MilestoneTracker.hasNewHost`. */
  readonly hasNewHost: boolean;
  /**
   * The number of bytes received from peers that are still queued for the disk or the state
   * machine. See `RaftNodeOptions.backlogBytes`.
   */
  readonly backlogBytes: number;
  /** The current latency of appends to this server's log. Undefined before the first append. */
  readonly appendMs: number | undefined;
  /** See `AppendTimes.typicalMs`. */
  readonly typicalAppendMs: number | undefined;
  readonly counts: RaftCounts;
}

/** The idle time after which the kernel starts sending TCP keepalive probes. */
const keepAliveAfterMs = 3000;

/** The time from a commit until the leader shares the milestones, which later commits share. */
const shareDelayMs = 1000;

const never = Number.NEGATIVE_INFINITY as Instant;

/** Bundles Raft with its log and its connections to the other servers. */
export class RaftNode {
  /** Receives the main thread's requests. */
  readonly driver: Driver;
  readonly #deps: RaftNodeDependencies;
  readonly #peers: Peers;
  readonly #backlog: Backlog;
  readonly #counter = new RaftCounter();
  readonly #appendTimes = new AppendTimes((ms) => this.#counter.appends.add(ms));
  readonly #self: Sender;
  #loaded: Loaded | undefined;
  #milestones: MilestoneTracker | undefined;
  #applied: EntryName | undefined;
  #isPinned = false;
  #sharing: Timer | undefined;

  constructor(options: RaftNodeOptions, deps: RaftNodeDependencies) {
    const { clock, random, logger, dial, listed, queries, trace = noTrace } = deps;
    this.#self = options.self;
    const store = tracedStore(deps.store, trace, clock);
    this.#deps = { ...deps, store };
    this.#backlog = new Backlog(
      options.backlogBytes,
      () => this.#peers.pauseReading(),
      () => this.#peers.resumeReading(),
    );
    this.#peers = new Peers({
      self: { ...options.self, isWitness: options.raft.isWitness },
      join: options.join,
      limits: options.peers,
      clock,
      random,
      logger,
      store: {
        receiveSnapshot: async (meta, chunks) => {
          const snapshot = await store.receiveSnapshot(meta, chunks);
          this.#counter.receivedSnapshots++;
          return snapshot;
        },
      },
      events: tracedEvents(
        {
          received: (from, message) => this.driver.received(from, message),
          disconnected: (peer) => this.driver.disconnected(peer),
          unreachable: (peer) => this.driver.unreachable(peer),
          messageArriving: (peer) => this.driver.messageArriving(peer),
          snapshotArriving: (from, term) => this.driver.snapshotArriving(from, term),
          snapshotKeepalive: (peer, term) => this.driver.snapshotKeepalive(peer, term),
        },
        trace,
      ),
      rules: () => this.#rules(),
      remembers: (from, memory) => {
        if (memory.committed !== undefined) this.driver.ledElsewhere(from, memory.committed);
        this.#milestones?.heard(from.id, memory);
      },
      ...(listed === undefined ? {} : { listed }),
      ...(dial === undefined ? {} : { dial }),
      ...(queries === undefined ? {} : { queries }),
    });
    const { machine, onSettle, onLeaderLease, onApplied, watchSnapshot, fatal } = deps;
    this.driver = new Driver({
      machine,
      clock,
      random,
      logger,
      onSettle,
      onLeaderLease,
      onApplied: (entry) => {
        onApplied?.(entry);
        this.#applied = { index: entry.index, term: entry.term };
        this.#shareSoon();
      },
      watchSnapshot,
      fatal,
      options: options.raft,
      format: sqlStateFormat,
      store: this.#countedStore(),
      transport: tracedTransport(this.#peers, trace, clock),
      machineHasCapacity: () => this.#backlog.untilLow(),
      onTransition: (transition) => this.#changed(transition),
      onStep: tracedDecisions(trace),
    });
  }

  /**
   * Loads the log, restores the state machine from the latest snapshot, and records this start.
   * A server that skips this call keeps no milestones.
   */
  async load(
    { host, isPinned }: Place,
    storage: Pick<MilestoneTrackerDependencies, 'file' | 'onProgress'>,
  ): Promise<void> {
    const { logger, random } = this.#deps;
    const loaded = await this.driver.load();
    const { awaitsAdmission, entries, older, snapshot } = loaded;
    const last = Math.max(entries.at(-1)?.index ?? older?.at(-1)?.index ?? 0, snapshot?.index ?? 0);
    const deps = {
      ...storage,
      self: this.#self,
      host,
      random,
      logger,
      status: () => this.driver.status(),
      onOutdated: () => this.driver.outdated(),
      onNewStart: () => this.#share(),
    };
    const lastIndex = awaitsAdmission || last === 0 ? undefined : last;
    this.#milestones = await MilestoneTracker.start(deps, lastIndex);
    this.#isPinned = isPinned;
    this.#loaded = loaded;
  }

  /** Starts participating in the cluster, after loading the log if necessary. */
  async start(): Promise<void> {
    const loaded = this.#loaded ?? (await this.driver.load());
    this.#loaded = undefined;
    this.driver.begin(loaded, this.#milestones?.isOutdated);
    this.#share();
  }

  /** See `MilestoneTracker.recall`. */
  recall(seen: Milestone): void {
    this.#milestones?.recall(seen);
  }

  /** Takes over a connection on which a peer has sent CONNECT. */
  adopt(stream: Readable, sender: Introduction, leftover: Buffer): void {
    if (stream instanceof Socket) stream.setKeepAlive(true, keepAliveAfterMs);
    this.#peers.adopt(stream, sender, leftover);
  }

  /**
   * Starts announcing this cluster name to peers, and rejecting peers that announce a different
   * one.
   */
  useCluster(name: string): void {
    this.#peers.useCluster(name);
  }

  /**
   * Must be called when entries totaling `bytes` are sent to a state machine on another thread.
   * They count toward the backlog, which limits reading from peers, until they have been applied.
   */
  handedOut(bytes: number): void {
    this.#backlog.add(bytes);
  }

  /**
   * Subtracts from the backlog once the state machine on the other thread has applied entries
   * totaling `bytes`.
   */
  applied(bytes: number): void {
    this.#backlog.remove(bytes);
  }

  status(): RaftNodeStatus {
    return {
      raft: this.driver.status(),
      peers: this.#peers.status(),
      rules: this.#rules(),
      hasNewHost: this.#milestones?.hasNewHost === true,
      refusedMove: this.#peers.refusedMove,
      wasDialed: this.#peers.wasDialed,
      backlogBytes: this.#backlog.bytes,
      appendMs: this.#appendTimes.milliseconds(this.#deps.clock.now()),
      typicalAppendMs: this.#appendTimes.typicalMs(this.#deps.clock.now()),
      counts: this.#counter.read(),
    };
  }

  /**
   * Stops participating in the cluster. Closes the peer connections, then closes the store once its
   * writes have completed.
   */
  async stop(): Promise<void> {
    this.#deps.onLeaderLease(never, 0 as Term);
    const idle = this.driver.stop();
    this.#peers.close();
    this.#sharing?.cancel();
    await idle;
    await this.#milestones?.close();
    await this.#deps.store.close();
  }

  #rules(): MoveRules | undefined {
    const { leader, term } = this.driver.transition ?? {};
    const committed = leader && this.#applied?.term === term ? this.#applied : undefined;
    const isPinned = this.#isPinned;
    return this.#milestones && { ...this.#milestones.memory(), committed, isPinned };
  }

  /** Sends this server's memory to the other members that store the log. */
  #share(): void {
    const { servers = [] } = this.driver.transition?.configuration ?? {};
    const others = servers.filter(({ id, role }) => id !== this.#self.id && role !== 'spare');
    this.#peers.shareMemory(others);
  }

  /** Only the leader sees how far the followers have come, so it tells them. */
  #shareSoon(): void {
    const { configuration, state } = this.driver.transition ?? {};
    if (this.#sharing !== undefined || this.#milestones === undefined) return;
    if (state !== 'leader' || configuration?.servers.length === 1) return;
    this.#sharing = this.#deps.clock.after(shareDelayMs, () => {
      this.#sharing = undefined;
      this.#milestones?.noteProgress();
      this.#share();
    });
  }

  #changed(transition: Transition): void {
    this.#counter.changed(transition);
    this.#peers.raftStateChanged(transition);
    if (transition.state !== 'leader') this.#peers.abandonSnapshots();
  }

  /** Wraps the store so that its writes are timed and counted toward the backlog. */
  #countedStore(): RaftStore {
    const { clock, store } = this.#deps;
    return {
      ...(store.space === undefined ? {} : { space: store.space }),
      load: (onSnapshot) => store.load(onSnapshot),
      persist: async (write) => {
        // Reading from peers pauses when too many bytes are waiting for the disk (the backlog), but
        // a leader's writes do not count. They are its own proposals rather than data from peers,
        // so pausing would only delay the followers' acknowledgements.
        const size = bytesOf(write);
        const bytes = this.driver.transition?.state === 'leader' ? 0 : size;
        this.#counter.appendedBytes += size;
        const isAppend = write.append.length > 0 && write.snapshot === undefined;
        this.#backlog.add(bytes);
        if (isAppend) this.#appendTimes.began(clock.now(), size);
        await store.persist(write);
        if (isAppend) this.#appendTimes.ended(clock.now());
        if (write.isAdmitted && !this.driver.transition?.isOutdated) this.#milestones?.admitted();
        this.#backlog.remove(bytes);
      },
      writeSnapshot: async (snapshot) => {
        const beganAt = clock.now();
        const written = await store.writeSnapshot(snapshot);
        this.#counter.snapshots.add(clock.now() - beganAt);
        return written;
      },
      readEntries: (from, bytes) => store.readEntries(from, bytes),
      openSnapshot: (meta) => store.openSnapshot(meta),
      receiveSnapshot: (meta, chunks) => store.receiveSnapshot(meta, chunks),
      close: () => store.close(),
    };
  }
}

function bytesOf(write: Persist): number {
  let bytes = 0;
  for (const { data } of write.append) bytes += data.length;
  return bytes;
}
