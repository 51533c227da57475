import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { type Random, seededRandom } from '../../../src/base/random.ts';
import { Gateway } from '../../../src/gateway/gateway.ts';
import type { Consensus } from '../../../src/gateway/ports/consensus.ts';
import { defaultSessionLimits } from '../../../src/gateway/ports/limits.ts';
import { pageBytes } from '../../../src/protocol/commands.ts';
import type { EntryName } from '../../../src/protocol/log.ts';
import type { Applied, Transition } from '../../../src/raft/events.ts';
import type { ServerId, Snapshot, SnapshotData } from '../../../src/raft/types.ts';
import type { Proposer } from '../../../src/replica/proposer.ts';
import { SqlStateMachine } from '../../../src/replica/state-machine.ts';
import { bridgeHandlers } from '../../../src/run/server/handlers.ts';
import { PageServer } from '../../../src/run/server/page-server.ts';
import { instantiateSqliteWasm } from '../../../src/sql/engines/sqlite-wasm.ts';
import { WasmEngine } from '../../../src/sql/engines/wasm-engine.ts';
import { ThreadPool } from '../../../src/sql/thread/thread-pool.ts';
import { extensions } from '../../../src/sql-extensions/extensions.ts';
import { statementFingerprint } from '../../../src/statistics/normalize/fingerprint.ts';
import { ServerStatistics } from '../../../src/statistics/server-statistics.ts';
import { deltaCodec } from '../../../src/storage/log/delta-codec.ts';
import { undoRecorder } from '../../../src/undo/recording/recorder.ts';
import { PageStore } from '../../../src/vfs/page-store.ts';
import { inlineSqlThreads } from '../../support/inline-sql-threads.ts';
import { plainReport } from '../../support/plain-report.ts';
import { mix } from './chain.ts';
import type { HostClock } from './host-clock.ts';
import type { Service } from './service.ts';

/** Server settings that the seed determines, unless a scenario overrides them. */
export interface SqlTraits {
  /**
   * A statement moves to an SQL thread after this many SQLite steps. With 0, it moves only if it
   * cannot run on the main thread.
   */
  readonly stepsHere?: number;
  /**
   * Whether a log entry holds only one page, so that nearly all transactions are split across
   * several entries.
   */
  readonly hasParts?: boolean;
}

/**
 * The real page store, SQL state machine, engine and gateway of one process. `gateway` serves the
 * sessions.
 */
export class SqlService implements Service {
  readonly chain = undefined;
  readonly #id: ServerId;
  readonly #clock: HostClock;
  readonly #random: Random;
  readonly #stopped: (reason: string) => void;
  readonly #askLeader: () => Promise<EntryName>;
  readonly #store: PageStore;
  readonly #machine: SqlStateMachine;
  /** See `SqlTraits`. */
  readonly #stepsHere: number;
  #gateway: Gateway | undefined;

  /**
   * @param stopped called if the state machine or the engine fails fatally, which must never happen
   * @param askLeader asks the leader for its last applied entry, like `ClusterView.newestEntry`
   */
  constructor(
    id: ServerId,
    clock: HostClock,
    random: Random,
    stopped: (reason: string) => void,
    askLeader: () => Promise<EntryName>,
    traits: SqlTraits = {},
  ) {
    this.#askLeader = askLeader;
    this.#id = id;
    this.#clock = clock;
    this.#random = random;
    this.#stopped = stopped;
    const maxSpeculativeTransactions = random.int(1, 20);
    const moves = maxSpeculativeTransactions % 3 === 0;
    this.#stepsHere = traits.stepsHere ?? (moves ? maxSpeculativeTransactions : 0);
    const hasParts = traits.hasParts ?? maxSpeculativeTransactions % 2 === 0;
    this.#store = new PageStore(hasParts ? { entryPages: 1 } : {});
    this.#store.takesParts = true;
    // Some servers write whole pages, so that logs mix both kinds of entry.
    this.#store.takesDeltas = () => maxSpeculativeTransactions % 5 !== 0;
    this.#machine = new SqlStateMachine({
      clock,
      store: this.#store,
      limits: {
        maxDatabases: 4,
        maxSpeculativeTransactions,
        maxSpeculativePages: 1000,
        commitDelay: { ms: maxSpeculativeTransactions % 4 === 1 ? 5 : 0, writers: 1 },
      },
      deltaCodec: deltaCodec(),
      onStopped: stopped,
    });
  }

  attach(consensus: Consensus, proposer: Proposer): void {
    this.#machine.proposeTo(proposer);
    const pageServer = new PageServer(this.#machine, this.#clock);
    const statistics = new ServerStatistics({
      clock: this.#clock,
      machine: this.#machine,
      maxBytes: 8 << 20,
    });
    this.#gateway = new Gateway({
      handlers: bridgeHandlers(pageServer),
      leases: pageServer,
      observe: statistics.observe,
      machine: this.#machine,
      consensus,
      clock: this.#clock,
      limits: {
        ...defaultSessionLimits,
        ...(this.#stepsHere > 0 ? { budgetMs: 0, minBudgetChecks: this.#stepsHere } : {}),
        busyTimeoutMs: 200,
        idleTransactionTimeoutMs: 150,
        followerWaitMs: 300,
      },
      sqlThreads: this.#createThreads(),
      engine: this.#createEngine(),
      replaceEngine: async (cause) => {
        this.#stopped(`the engine failed: ${String(cause)}`);
        return this.#createEngine();
      },
      server: { id: this.#id, failureDomain: 0n },
      cluster: {
        findLeader: async () => undefined,
        memberLogs: async () => [],
        newestEntry: this.#askLeader,
        report: plainReport,
        serverAt: async () => undefined,
        isConnected: async () => false,
      },
      onSlowStatement: () => {},
      onClientMemoryFull: () => {},
    });
  }

  get gateway(): Gateway | undefined {
    return this.#gateway;
  }

  get index(): number {
    return this.#machine.appliedIndex;
  }

  get restoring(): boolean {
    return this.#machine.restoring;
  }

  get leadingTerm() {
    return this.#machine.leadingTerm;
  }

  image(): string {
    const images: string[] = [];
    const page = Buffer.alloc(pageBytes);
    for (const [name, { database, replicated }] of this.#machine.replicas) {
      if (!replicated) continue;
      const image = database.pinCommitted();
      let hash = 0;
      for (let number = 1; number <= image.pageCount; number++) {
        image.copyPage(number, page, 0);
        for (let at = 0; at < pageBytes; at += 4) hash = mix(hash, page.readInt32LE(at));
      }
      images.push(`${name} ${image.pageCount} ${hash}`);
      image.release();
    }
    return images.sort().join(', ');
  }

  apply(entries: readonly Applied[]): void {
    this.#machine.apply(entries);
  }

  transition(transition: Transition): void {
    this.#machine.transition(transition);
  }

  takeSnapshot(): SnapshotData {
    return this.#machine.takeSnapshot();
  }

  restore(snapshot: Snapshot): Promise<void> {
    return this.#machine.restore(snapshot);
  }

  #createThreads(): ThreadPool {
    return new ThreadPool({
      createThread: inlineSqlThreads(this.#clock, () => this.#createEngine(), this.#store.limits),
      clock: this.#clock,
      store: this.#store,
      maxThreads: 2,
    });
  }

  #createEngine(): WasmEngine {
    // The first engine of a process draws its bytes earlier than the others, while it probes SQLite.
    // With a generator of its own, that does not affect the rest of the run.
    const random = seededRandom(this.#random.int(0, 0x7fffffff));
    const host = {
      wallClockMs: () => 1_700_000_000_000 + this.#clock.now(),
      randomBytes: (target: Uint8Array) => {
        for (let at = 0; at < target.length; at++) target[at] = random.int(0, 255);
      },
      sha256: (pieces: Iterable<Uint8Array>) =>
        createHash('sha256')
          .update(Buffer.concat([...pieces]))
          .digest(),
    };
    const limits = this.#stepsHere > 0 ? { stepsPerCheck: 1 } : {};
    return new WasmEngine(instantiateSqliteWasm(sqlite(), host), {
      host,
      limits,
      extensions,
      statementFingerprint,
      recorder: undoRecorder,
    });
  }
}

let compiled: WebAssembly.Module | undefined;

/** Compiles SQLite's WebAssembly module on first use, since most simulations do not need it. */
function sqlite(): WebAssembly.Module {
  const path = createRequire(import.meta.url).resolve('@sqlite.org/sqlite-wasm/sqlite3.wasm');
  compiled ??= new WebAssembly.Module(readFileSync(path));
  return compiled;
}
