import { assert } from '../../src/base/assert.ts';
import { nullLogger } from '../../src/base/logger.ts';
import type { Random } from '../../src/base/random.ts';
import { RaftConsensus, type RaftRequests } from '../../src/cluster/consensus/raft-consensus.ts';
import type { CheckpointedMachine } from '../../src/pages/checkpoint-port.ts';
import { sqlStateFormat } from '../../src/pages/sql-state-format.ts';
import type { Settlement, Ticket, Transition } from '../../src/raft/events.ts';
import type { RaftOptions } from '../../src/raft/options.ts';
import type { RaftStore, StateMachine } from '../../src/raft/ports.ts';
import type { Configuration, ServerId } from '../../src/raft/types.ts';
import { bootstrap, isFresh } from '../../src/storage/directory/bootstrap.ts';
import { DiskRaftStore } from '../../src/storage/raft-store.ts';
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

/** What one host is made of. */
export interface HostDependencies<S extends Service> {
  readonly options: RaftOptions;
  readonly address: string;
  readonly world: VirtualClock;
  /** Of the thread that Raft runs on. */
  readonly clock: HostClock;
  /** Raft runs on a thread of its own, beside the machine, and this is how they hear of each other. */
  readonly threads: { readonly mainClock: HostClock; readonly port: PortOptions } | undefined;
  readonly disk: FaultyDisk;
  readonly random: Random;
  readonly network: Network;
  readonly around: Surroundings;
  /** Whom a fresh directory is bootstrapped with; undefined: it starts empty and waits to be added. */
  readonly members: Configuration | undefined;
  readonly segmentBytes: number;
  /** Says how long it takes to read the next snapshot: a large database is not restored in a moment. */
  readonly restoreMs: () => number;
  /** What runs on it; made anew for every run of the process. */
  readonly createService: (clock: HostClock) => S;
}

/** One run of the process. */
export interface Life<S> {
  readonly raft: RaftProcess;
  readonly store: RaftStore;
  readonly service: S;
  readonly consensus: RaftConsensus;
  /** Its place in the cluster, as Raft last told the machine; the machine may hear of it later. */
  readonly transition: Transition | undefined;
  /** The thread that serves clients looks at nothing that Raft says for so long, if they are two. */
  readonly holdUp: (byMs: number) => void;
  /** From now on no thread is busy for long. */
  readonly calm: () => void;
}

/** What Raft has on the machine's side. */
type MachineDependencies = Pick<RaftDependencies, 'machine' | 'onSettle' | 'onLease' | 'store'>;

type CreateRaft = (deps: MachineDependencies) => RaftProcess;

type Connected = Pick<Life<Service>, 'consensus' | 'raft' | 'holdUp' | 'calm'>;

/** A machine with a disk on which the daemon's parts run: store, Raft and driver. It may crash and start again. */
export class Host<S extends Service = Service> {
  readonly id: ServerId;
  readonly address: string;
  readonly isWitness: boolean;
  /** Of the thread that Raft runs on. */
  readonly clock: HostClock;
  /** Of the thread that serves clients: the same one, or one of its own. */
  readonly mainClock: HostClock;
  readonly disk: FaultyDisk;
  /**
   * Its peers see it as a C server: answers without rounds, whole snapshots, and no keepalives. Set
   * it only while this server is down.
   */
  isPlain = false;
  readonly #deps: HostDependencies<S>;
  readonly #watch: Watch;
  #life: Life<S> | undefined;
  /** Reads under way, with what was acknowledged when they were asked. */
  readonly #reads = new Map<Ticket, number>();
  /** Counts the runs of the process: what belongs to an earlier one is void. */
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

  /** The process, from its start to its end; it may still be reading its disk. */
  get life(): Life<S> | undefined {
    return this.#life;
  }

  get run(): number {
    return this.#run;
  }

  /** Starts the process. It takes part as soon as it has read its disk. */
  start(): void {
    this.#run++;
    const run = this.#run;
    this.#deps.around.log(this.id, () => 'starts');
    this.#boot().catch((error: unknown) => {
      if (run === this.#run) this.#deps.around.fatal(this.id, error);
    });
  }

  /** The power is cut, or only the process is killed. */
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

  /** The whole process stands still. */
  get paused(): boolean {
    return this.#paused;
  }

  /** The thread that serves clients is busy with something else, and Raft is not. */
  get stalled(): boolean {
    return this.#stalled;
  }

  get hasThreads(): boolean {
    return this.mainClock !== this.clock;
  }

  set paused(paused: boolean) {
    this.#paused = paused;
    setPaused(this.clock, paused);
    if (this.hasThreads) setPaused(this.mainClock, paused || this.#stalled);
  }

  /** @param stalled true only where there are two threads */
  set stalled(stalled: boolean) {
    this.#stalled = stalled;
    setPaused(this.mainClock, stalled || this.#paused);
  }

  async #boot(): Promise<void> {
    const { disk, members, network, around, createService, threads } = this.#deps;
    const store = this.#store();
    const service = createService(this.mainClock);
    const createRaft: CreateRaft = (deps) =>
      network.createRaft(this, { ...this.#raftParts(), ...deps });
    const connected =
      threads === undefined
        ? this.#connectInline(service, store, createRaft)
        : this.#connectThreads(service, store, createRaft, threads.port);
    this.#life = { ...connected, store, service, transition: undefined };
    if (members !== undefined && (await isFresh(disk, directory))) {
      await bootstrap(disk, directory, members);
    }
    await connected.raft.start();
    around.started(this.id);
  }

  /** Raft and the machine on one thread. */
  #connectInline(service: S, store: RaftStore, createRaft: CreateRaft): Connected {
    const requests = new InlineRequests(
      () => raft,
      () => this.clock.now(),
      (run) => this.#check(run),
    );
    const consensus = this.#createConsensus(service, requests);
    const raft: RaftProcess = createRaft({
      store,
      machine: this.#observedByRaft(this.#observedOnMain(consensus)),
      onSettle: (settlement) => this.#settle(consensus, settlement),
      onLease: () => {},
    });
    return { consensus, raft, holdUp: () => {}, calm: () => {} };
  }

  /** Raft and the machine on a thread each. */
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
      options,
      format: sqlStateFormat,
      clock,
      random,
      logger: nullLogger,
      sending: ({ to, message }) => around.checkers.sending(this.id, to.id, message),
      fatal: (error) => around.fatal(this.id, error),
    };
  }

  /** A read that is settled sees everything that was acknowledged anywhere before it was asked. */
  #settle(consensus: RaftConsensus, settlement: Settlement): void {
    const floor = this.#reads.get(settlement.ticket) ?? 0;
    this.#reads.delete(settlement.ticket);
    if (settlement.outcome === 'done' && settlement.index < floor) {
      throw new Violation(`a read on ${this.id} at ${settlement.index} misses ${floor}`);
    }
    consensus.settle(settlement);
  }

  /** Promises go on when their process has ended. What they still request must not reach the next run's disk. */
  #observedRequests(requests: RaftRequests): RaftRequests {
    const { around } = this.#deps;
    const { batches } = requests;
    const run = this.#run;
    return {
      leaseHeld: (term) => run === this.#run && requests.leaseHeld(term),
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
      autoRecovery: false,
      segmentBytes,
      spareSegments: 1,
    });
    return observedStore(store, this.#watch, () => run === this.#run);
  }
}

/** Tickets of requests that arrive count from 1. */
const neverSettled: Ticket = 0;

function setPaused(clock: HostClock, paused: boolean): void {
  if (paused) clock.pause();
  else if (clock.paused) clock.resume();
}

/** Every host has one directory on a disk of its own. */
export const directory = '/data';
