import { assert } from '../../../src/base/assert.ts';
import { nullLogger } from '../../../src/base/logger.ts';
import type { Random } from '../../../src/base/random.ts';
import { RaftConsensus, type RaftRequests } from '../../../src/cluster/consensus/raft-consensus.ts';
import { SharedLeaderLease } from '../../../src/cluster/raft-thread/shared-leader-lease.ts';
import type { Settlement, Ticket, Transition } from '../../../src/raft/events.ts';
import type { RaftOptions } from '../../../src/raft/options.ts';
import type { RaftStore, StateMachine } from '../../../src/raft/ports.ts';
import type { Configuration, ServerId } from '../../../src/raft/types.ts';
import { bootstrap, hasLog, isFresh } from '../../../src/storage/directory/bootstrap.ts';
import { markUnadmitted } from '../../../src/storage/directory/unadmitted.ts';
import { DiskRaftStore } from '../../../src/storage/raft-store.ts';
import type { CheckpointedMachine } from '../../../src/vfs/checkpoint/checkpoint-port.ts';
import { sqlStateFormat } from '../../../src/vfs/checkpoint/sql-state-format.ts';
import type { FaultyDisk } from './faulty-disk.ts';
import type { HostClock } from './host-clock.ts';
import { connectThreads } from './host-threads.ts';
import { InlineRequests } from './inline-requests.ts';
import type { Network, RaftDependencies, RaftProcess } from './network.ts';
import { observedByRaft, observedOnMain, observedStore, type Watch } from './observed.ts';
import type { Service } from './service.ts';
import type { PortOptions } from './simulated-port.ts';
import type { Surroundings } from './surroundings.ts';
import { Violation } from './violation.ts';
import type { VirtualClock } from './virtual-clock.ts';

export interface HostDependencies<S extends Service> {
  readonly options: RaftOptions;
  readonly address: string;
  readonly world: VirtualClock;
  /** The clock of the thread that runs Raft. */
  readonly clock: HostClock;
  /**
   * If set, Raft and the state machine run on separate threads and communicate through this port.
   */
  readonly threads: { readonly mainClock: HostClock; readonly port: PortOptions } | undefined;
  readonly disk: FaultyDisk;
  readonly random: Random;
  readonly network: Network;
  readonly around: Surroundings;
  /**
   * The configuration with which an empty directory is bootstrapped. If undefined, the server
   * starts empty and waits to be added.
   */
  readonly members: Configuration | undefined;
  /** Whether the id was given with --id, so that the server cannot tell whether it is new. */
  readonly hasFixedId: boolean;
  readonly segmentBytes: number;
  /**
   * Returns how long the next snapshot takes to read, to model the slow restore of a large
   * database.
   */
  readonly restoreMs: () => number;
  /** Creates the service that runs on the host. Called each time the process starts. */
  readonly createService: (clock: HostClock) => S;
}

/** The components of a server process, which live from one start until the next crash. */
export interface Life<S> {
  readonly raft: RaftProcess;
  readonly store: RaftStore;
  readonly service: S;
  readonly consensus: RaftConsensus;
  /**
   * The last Raft state change that was sent to the state machine, which may not have received it
   * yet.
   */
  readonly transition: Transition | undefined;
  /**
   * Delays all messages from Raft to the main thread by the given time, if they are separate
   * threads.
   */
  readonly holdUp: (byMs: number) => void;
  /** Stops injecting long message delays on both threads. */
  readonly calm: () => void;
}

/** The dependencies of Raft that the state machine's side provides. */
type MachineDependencies = Pick<
  RaftDependencies,
  'machine' | 'onSettle' | 'onLeaderLease' | 'store'
>;

type CreateRaft = (deps: MachineDependencies) => RaftProcess;

type Connected = Pick<Life<Service>, 'consensus' | 'raft' | 'holdUp' | 'calm'>;

/**
 * A simulated machine with a disk, which runs the daemon's store, Raft and driver. It can crash and
 * restart.
 */
export class Host<S extends Service = Service> {
  readonly id: ServerId;
  readonly address: string;
  readonly isWitness: boolean;
  /** The clock of the thread that runs Raft. */
  readonly clock: HostClock;
  /** The clock of the thread that serves clients. Equal to `clock` if there is only one thread. */
  readonly mainClock: HostClock;
  readonly disk: FaultyDisk;
  /**
   * Whether the host emulates a C dqlite server. It then does not echo the leader's round numbers
   * in its responses, supports only whole snapshots, and sends no keepalives. Change this only
   * while the server is down.
   */
  isPlain = false;
  /** Overrides Raft's timing from the next start on. */
  timing: Partial<RaftOptions> = {};
  /** Whether the server has ever lost files. It then starts as it would with --join and --id. */
  hasLostFiles = false;
  autoRecovery = false;
  /** Set once the server has been replaced by one with a new id. It never starts again. */
  isRetired = false;
  #lease: SharedLeaderLease | undefined;
  readonly #deps: HostDependencies<S>;
  readonly #watch: Watch;
  #life: Life<S> | undefined;
  /**
   * The reads in flight, each with the index of the last write that had been acknowledged to any
   * client when the read began.
   */
  readonly #reads = new Map<Ticket, number>();
  /**
   * Identifies the current run of the process. Anything left over from an earlier run is ignored.
   */
  #run = 0;
  #paused = false;
  #stalled = false;

  constructor(deps: HostDependencies<S>) {
    this.#deps = deps;
    this.id = deps.options.id;
    this.address = deps.address;
    this.isWitness = deps.options.isWitness;
    this.clock = deps.clock;
    this.mainClock = deps.threads?.mainClock ?? deps.clock;
    this.disk = deps.disk;
    const check = (run: () => void) => this.#check(run);
    this.#watch = { id: this.id, around: deps.around, check };
  }

  /** The running process, if any. It may still be loading its state from disk. */
  get life(): Life<S> | undefined {
    return this.#life;
  }

  /** Whether Raft holds a lease, even if the main thread does not know its term yet. */
  get holdsLease(): boolean {
    const term = this.#life?.transition?.term;
    return term !== undefined && this.#lease?.held(term) === true;
  }

  get run(): number {
    return this.#run;
  }

  /** Starts the process, which takes part in Raft as soon as it has loaded its state from disk. */
  start(): void {
    if (this.isRetired) return;
    this.#run++;
    const run = this.#run;
    this.#deps.around.log(this.id, () => 'starts');
    this.#boot().catch((error: unknown) => {
      if (run === this.#run) this.#deps.around.fatal(this.id, error);
    });
  }

  /** Cuts the power, or just kills the process. */
  crash(how: 'power cut' | 'kill'): void {
    if (this.#life === undefined) return;
    this.#deps.around.log(this.id, () => how);
    this.#life = undefined;
    this.#reads.clear();
    this.#run++;
    this.#paused = false;
    this.#stalled = false;
    this.clock.die();
    if (this.mainClock !== this.clock) this.mainClock.die();
    if (how === 'kill') this.disk.kill();
    else this.disk.crash();
    this.#deps.network.died(this, how);
  }

  /** Whether the whole process is suspended. */
  get paused(): boolean {
    return this.#paused;
  }

  /** Whether the main thread is blocked while Raft keeps running. */
  get stalled(): boolean {
    return this.#stalled;
  }

  get hasThreads(): boolean {
    return this.mainClock !== this.clock;
  }

  set paused(paused: boolean) {
    this.#paused = paused;
    if (!paused) for (const clock of [this.clock, this.mainClock]) clock.wake();
    setPaused(this.clock, paused);
    if (this.hasThreads) setPaused(this.mainClock, paused || this.#stalled);
  }

  /** Pauses the process and stops its monotonic clock, until `paused` is cleared. */
  suspend(): void {
    this.paused = true;
    for (const clock of [this.clock, this.mainClock]) clock.suspend();
  }

  /** @param stalled may be true only on a host with two threads */
  set stalled(stalled: boolean) {
    this.#stalled = stalled;
    setPaused(this.mainClock, stalled || this.#paused);
  }

  async #boot(): Promise<void> {
    const { disk, members, network, around, createService, threads } = this.#deps;
    const store = this.#store();
    const service = createService(this.mainClock);
    const lease = new SharedLeaderLease(this.clock);
    this.#lease = lease;
    const createRaft: CreateRaft = (deps) =>
      network.createRaft(this, {
        ...this.#raftParts(),
        ...deps,
        onLeaderLease: (...granted) => {
          lease.set(...granted);
          deps.onLeaderLease(...granted);
        },
      });
    const connected =
      threads === undefined
        ? this.#connectInline(service, store, createRaft, lease)
        : this.#connectThreads(service, store, createRaft, threads.port);
    this.#life = { ...connected, store, service, transition: undefined };
    if (this.hasLostFiles || (members === undefined && this.#deps.hasFixedId)) {
      if (!hasLog(await disk.list(directory))) await markUnadmitted(disk, directory);
    } else if (members !== undefined && (await isFresh(disk, directory))) {
      await bootstrap(disk, directory, members);
    }
    await connected.raft.start();
    around.started(this.id);
  }

  /** Runs Raft and the state machine on the same thread. */
  #connectInline(
    service: S,
    store: RaftStore,
    createRaft: CreateRaft,
    lease: SharedLeaderLease,
  ): Connected {
    const requests = new InlineRequests(
      () => raft,
      lease,
      (run) => this.#check(run),
    );
    const consensus = this.#createConsensus(service, requests);
    const raft: RaftProcess = createRaft({
      store,
      machine: this.#observedByRaft(this.#observedOnMain(consensus)),
      onSettle: (settlement) => this.#settle(consensus, settlement),
      onLeaderLease: () => {},
    });
    return { consensus, raft, holdUp: () => {}, calm: () => {} };
  }

  /** Runs Raft and the state machine on separate threads. */
  #connectThreads(
    service: S,
    store: RaftStore,
    createRaft: CreateRaft,
    port: PortOptions,
  ): Connected {
    const { world, random } = this.#deps;
    const made: { consensus?: RaftConsensus } = {};
    const { raft, holdUp, calm } = connectThreads({
      clocks: { world, main: this.mainClock, raft: this.clock },
      random,
      port,
      createMachine: (requests) => {
        const consensus = this.#createConsensus(service, requests);
        made.consensus = consensus;
        const settle = (settlement: Settlement): void => this.#settle(consensus, settlement);
        return { ...this.#observedOnMain(consensus), settle };
      },
      createRaft: (deps) =>
        createRaft({
          ...deps,
          machine: this.#observedByRaft(deps.machine),
          store: store,
        }),
    });
    assert(made.consensus !== undefined, 'the threads have a machine');
    return { consensus: made.consensus, raft, holdUp, calm };
  }

  #createConsensus(service: S, requests: RaftRequests): RaftConsensus {
    const observed = this.#observedRequests(requests);
    const consensus = new RaftConsensus({ self: this.id, machine: service, requests: observed });
    service.attach(consensus, observed);
    return consensus;
  }

  #observedOnMain(machine: CheckpointedMachine): CheckpointedMachine {
    return observedOnMain(machine, this.#watch, this.mainClock, this.#deps.restoreMs);
  }

  #observedByRaft(machine: StateMachine): StateMachine {
    return observedByRaft(machine, this.#watch, (transition) => {
      if (this.#life !== undefined) this.#life = { ...this.#life, transition };
    });
  }

  #raftParts(): Omit<RaftDependencies, keyof MachineDependencies> {
    const { clock, options, random, around } = this.#deps;
    return {
      options: { ...options, ...this.timing },
      format: sqlStateFormat,
      clock,
      random,
      logger: nullLogger,
      sending: ({ to, message }) => around.checkers.sending(this.id, to.id, message),
      fatal: (error) => around.fatal(this.id, error),
    };
  }

  /**
   * Checks that a completed read sees every write that any server had acknowledged before the read
   * began.
   */
  #settle(consensus: RaftConsensus, settlement: Settlement): void {
    const floor = this.#reads.get(settlement.ticket) ?? 0;
    this.#reads.delete(settlement.ticket);
    if (settlement.outcome === 'done' && settlement.index < floor) {
      throw new Violation(`a read on ${this.id} at ${settlement.index} misses ${floor}`);
    }
    consensus.settle(settlement);
  }

  /**
   * Wraps the interface for requests to Raft, so that requests are dropped once the simulated
   * process has exited. The exited process's promise chains keep running, and must not affect the
   * disk that the restarted process uses.
   */
  #observedRequests(requests: RaftRequests): RaftRequests {
    const { around } = this.#deps;
    const { batches } = requests;
    const run = this.#run;
    return {
      holdsLeaderLease: (term) => run === this.#run && requests.holdsLeaderLease(term),
      propose: (term, command) => {
        if (run !== this.#run) return neverSettled;
        around.proposing(this.id);
        return requests.propose(term, command);
      },
      batches: batches && {
        send: () => {
          if (run === this.#run) batches.send();
        },
        reads: batches.reads,
      },
      ask: (question) => {
        if (run !== this.#run) return neverSettled;
        const floor = around.checkers.acknowledgedIndex;
        const ticket = requests.ask(question);
        if (question.type === 'read') this.#reads.set(ticket, floor);
        return ticket;
      },
    };
  }

  #check(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.#deps.around.fail(error);
    }
  }

  #store(): RaftStore {
    const run = this.#run;
    const { clock, disk, options, segmentBytes } = this.#deps;
    const store = new DiskRaftStore({
      disk,
      directory,
      clock,
      logger: nullLogger,
      trailingEntries: options.snapshotTrailing,
      autoRecovery: this.autoRecovery,
      hasOtherVoters: true,
      segmentBytes,
      spareSegments: 1,
    });
    return observedStore(store, this.#watch, () => run === this.#run);
  }
}

/**
 * The ticket (request id) returned for a dropped request. Real tickets start at 1, so no outcome is
 * ever reported for this one.
 */
const neverSettled: Ticket = 0;

function setPaused(clock: HostClock, paused: boolean): void {
  if (paused) clock.pause();
  else if (clock.paused) clock.resume();
}

/** The data directory. Every host has its own disk, so they can all use the same path. */
export const directory = '/data';
