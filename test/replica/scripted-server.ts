import { decodeCommand, type Page, pageBytes } from '../../src/protocol/commands.ts';
import type { Proposer } from '../../src/replica/proposer.ts';
import { SqlStateMachine } from '../../src/replica/state-machine.ts';
import type {
  StateMachineDependencies,
  StateMachineLimits,
} from '../../src/replica/state-machine-dependencies.ts';
import type { SpeculativeTransaction } from '../../src/vfs/files/paged-database.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';
import { FakeConsensus } from '../support/fake-consensus.ts';

interface Options extends Partial<Omit<StateMachineDependencies, 'limits'>> {
  readonly limits?: Partial<StateMachineLimits>;
  /** If true, proposals leave in batches, as they do when Raft runs on its own thread. */
  readonly batched?: boolean;
}

/** A state machine whose clock, Raft state and commits the test controls. */
export class ScriptedServer {
  readonly clock = new VirtualClock();
  readonly raft = new FakeConsensus();
  readonly store: PageStore;
  readonly machine: SqlStateMachine;
  /** The commands as Raft received them, before it copied their pages. */
  readonly commands: Parameters<Proposer['propose']>[1][] = [];
  /** The number of entries in each batch. */
  readonly batches: number[] = [];
  reads = 0;

  /** By default, a transaction of more than two pages is split into parts. */
  constructor({
    batched,
    limits,
    store = new PageStore({ entryPages: 2 }),
    ...deps
  }: Options = {}) {
    this.store = store;
    store.takesParts = true;
    const roomy = { maxDatabases: 9, maxSpeculativeTransactions: 999, maxSpeculativePages: 9999 };
    this.machine = new SqlStateMachine({
      clock: this.clock,
      store,
      limits: { ...roomy, ...limits },
      onStopped: () => {},
      ...deps,
    });
    this.raft.machine = this.machine;
    this.raft.committing = false;
    let unsent = 0;
    const send = (): void => {
      this.batches.push(unsent);
      unsent = 0;
    };
    this.machine.proposeTo({
      propose: (term, command) => {
        unsent++;
        this.commands.push(command);
        return this.raft.propose(term, command);
      },
      batches: batched ? { send, reads: () => this.reads } : undefined,
    });
  }

  static leading(options?: Options): ScriptedServer {
    const server = new ScriptedServer(options);
    server.raft.lead();
    return server;
  }

  /** Returns a database, which is opened if it does not exist. */
  replica(name: string) {
    return this.machine.replicas.get(name) ?? this.machine.open(name);
  }

  /** Executes a transaction without submitting it. Page 1, if it is written, sets the size. */
  execute(name: string, pages: readonly Page[]): SpeculativeTransaction {
    const draft = this.replica(name).database.draft();
    for (const page of pages) draft.copy(page);
    return this.replica(name).database.publishDraft(draft, draft.pageCount);
  }

  /** Submits a transaction, and runs the event loop until it is idle. */
  write(name: string, pages: readonly Page[] = pagesOf(1)): SpeculativeTransaction {
    const transaction = this.execute(name, pages);
    this.machine.submit(transaction);
    this.advance();
    return transaction;
  }

  /** Commits the oldest proposals, by default all, and runs the event loop until it is idle. */
  commit(count?: number): void {
    this.raft.commit(count);
    this.advance();
  }

  /** Applies the commands of another leader as one batch. */
  apply(...commands: readonly Buffer[]): void {
    this.raft.apply(commands.map((command) => this.raft.entry(command, undefined)));
  }

  advance(ms = 0): void {
    this.clock.advance(ms);
  }

  /** Names the database of each proposal so far, followed by its number if it is a part. */
  get log(): string {
    const commands = this.raft.proposed.map((command) => decodeCommand(command));
    return commands.map(({ name, number = '' }) => `${name}${number}`).join(' ');
  }
}

/** Builds the first `count` pages of a database of `size` pages, filled with the byte `mark`. */
export function pagesOf(count: number, mark = 1, size = count): Page[] {
  return Array.from({ length: count }, (_, at) => {
    const content = Buffer.alloc(pageBytes, mark);
    if (at === 0) content.fill(0, 0, 100).writeUInt32BE(size, 28);
    return { number: at + 1, content };
  });
}
