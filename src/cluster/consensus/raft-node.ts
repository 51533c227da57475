import { Socket } from 'node:net';
import type { Readable } from 'node:stream';
import type { Clock } from '../../base/clock.ts';
import type { Instant, Term } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { Random } from '../../base/random.ts';
import { noTrace, type Trace } from '../../base/trace.ts';
import { sqlStateFormat } from '../../pages/sql-state-format.ts';
import { Driver, type DriverDependencies } from '../../raft/driver.ts';
import type { Persist, Sender, Transition } from '../../raft/events.ts';
import type { RaftOptions } from '../../raft/options.ts';
import type { RaftStore } from '../../raft/ports.ts';
import type { RaftStatus } from '../../raft/status.ts';
import {
  tracedDecisions,
  tracedEvents,
  tracedStore,
  tracedTransport,
} from '../../raft/traced-ports.ts';
import type { Introduction } from '../peers/introduction.ts';
import type { Dial } from '../peers/peer-dial.ts';
import type { PeerLimits } from '../peers/peer-limits.ts';
import type { PeerQuestions } from '../peers/peer-questions.ts';
import { type PeerStatus, Peers } from '../peers/peers.ts';
import { AppendTimes } from './append-times.ts';
import { Backlog } from './raft-backlog.ts';
import { RaftCounter, type RaftCounts } from './raft-counts.ts';

/** Settings of Raft and its links on one server. Plain data, which may cross to another thread. */
export interface RaftNodeOptions {
  /** Id and address of this server. The address is exactly that of the configuration. */
  readonly self: Sender;
  /** Addresses of servers that this server was told to join. */
  readonly join: readonly string[];
  readonly raft: RaftOptions;
  readonly peers: PeerLimits;
  /** Bytes from peers that may wait for the disk and for the state machine. Then this server stops reading from peers. */
  readonly backlogBytes: number;
}

/** The dependencies of `RaftNode`. */
export interface RaftNodeDependencies
  extends Pick<DriverDependencies, 'machine' | 'onSettle' | 'onLease' | 'onApplied' | 'fatal'> {
  readonly store: RaftStore;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** How to reach other servers. Tests replace the sockets. */
  readonly dial?: Dial;
  readonly trace?: Trace;
  /** How to ask other servers about their cluster. Tests replace the client library. */
  readonly questions?: PeerQuestions;
}

/** What Raft knows of this server and of the others. */
export interface RaftNodeStatus {
  /** Undefined until the log is loaded. */
  readonly raft: RaftStatus | undefined;
  readonly peers: readonly PeerStatus[];
  /** See RaftNodeOptions. */
  readonly backlogBytes: number;
  /** How long appends to this server's log take at present. Undefined before the first one. */
  readonly appendMs: number | undefined;
  readonly counts: RaftCounts;
}

/** After this time without traffic the kernel checks whether the other end of a connection still exists. */
const KEEP_ALIVE_AFTER_MS = 3000;

const never = Number.NEGATIVE_INFINITY as Instant;

/** Raft with its log and its links to the other servers. */
export class RaftNode {
  /** Takes the requests of the main thread. */
  readonly driver: Driver;
  readonly #deps: RaftNodeDependencies;
  readonly #peers: Peers;
  readonly #backlog: Backlog;
  readonly #counter = new RaftCounter();
  readonly #appendTimes = new AppendTimes((ms) => this.#counter.appends.add(ms));

  constructor(options: RaftNodeOptions, deps: RaftNodeDependencies) {
    const { clock, random, logger, dial, questions, trace = noTrace } = deps;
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
      ...(dial === undefined ? {} : { dial }),
      ...(questions === undefined ? {} : { questions }),
    });
    const { machine, onSettle, onLease, onApplied, fatal } = deps;
    this.driver = new Driver({
      machine,
      clock,
      random,
      logger,
      onSettle,
      onLease,
      onApplied,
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

  /** Loads the log, restores the newest snapshot into the machine, and takes part from then on. */
  start(): Promise<void> {
    return this.driver.start();
  }

  /** Takes over a connection whose other end sent CONNECT. */
  adopt(stream: Readable, sender: Introduction, leftover: Buffer): void {
    if (stream instanceof Socket) stream.setKeepAlive(true, KEEP_ALIVE_AFTER_MS);
    this.#peers.adopt(stream, sender, leftover);
  }

  /** See `Peers.useCluster`. */
  useCluster(name: string): void {
    this.#peers.useCluster(name);
  }

  /** Entries of this size were sent to a state machine on another thread. */
  handedOut(bytes: number): void {
    this.#backlog.add(bytes);
  }

  /** That state machine has applied entries of this size. */
  applied(bytes: number): void {
    this.#backlog.remove(bytes);
  }

  status(): RaftNodeStatus {
    return {
      raft: this.driver.status(),
      peers: this.#peers.status(),
      backlogBytes: this.#backlog.bytes,
      appendMs: this.#appendTimes.milliseconds(this.#deps.clock.now()),
      counts: this.#counter.read(),
    };
  }

  /** Takes no more part: closes the links, and closes the store after its writes. */
  async stop(): Promise<void> {
    this.#deps.onLease(never, 0 as Term);
    const idle = this.driver.stop();
    this.#peers.close();
    await idle;
    await this.#deps.store.close();
  }

  #changed(transition: Transition): void {
    this.#counter.changed(transition);
    this.#peers.placeChanged(transition);
    if (transition.state !== 'leader') this.#peers.abandonSnapshots();
  }

  /** The store, with its writes measured and counted as backlog. */
  #countedStore(): RaftStore {
    const { clock, store } = this.#deps;
    return {
      ...(store.space === undefined ? {} : { space: store.space }),
      load: (onSnapshot) => store.load(onSnapshot),
      persist: async (write) => {
        // A leader writes its own proposals. Not reading from followers would only delay their answers.
        const size = bytesOf(write);
        const bytes = this.driver.transition?.state === 'leader' ? 0 : size;
        this.#counter.appendedBytes += size;
        const isAppend = write.append.length > 0 && write.snapshot === undefined;
        this.#backlog.add(bytes);
        if (isAppend) this.#appendTimes.began(clock.now());
        await store.persist(write);
        if (isAppend) this.#appendTimes.ended(clock.now());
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
