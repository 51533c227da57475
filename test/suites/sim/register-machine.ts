import { assert } from '../../../src/base/assert.ts';
import type { Clock } from '../../../src/base/clock.ts';
import type { Index, Term } from '../../../src/base/ids.ts';
import type { Consensus } from '../../../src/gateway/ports/consensus.ts';
import { FollowerReads } from '../../../src/gateway/reads/follower-reads.ts';
import { LeaderProof } from '../../../src/gateway/reads/leader-proof.ts';
import type { EntryName } from '../../../src/protocol/log.ts';
import type { Applied, Ticket, Transition } from '../../../src/raft/events.ts';
import type { Snapshot, SnapshotData } from '../../../src/raft/types.ts';
import type { Proposer } from '../../../src/replica/proposer.ts';
import { type Chain, emptyChain, extendChain } from './chain.ts';
import type { Service } from './service.ts';
import { Violation } from './violation.ts';

/** The outcome of a write. A `lost` write may or may not be committed eventually. */
export type WriteOutcome = 'committed' | 'lost';

/** Encodes the command `register := value`, with padding to vary its size. */
export function encodeWrite(register: number, value: number, words: number): Buffer {
  // Use nonzero padding, because zeros would mask a write that the disk lost.
  const data = Buffer.alloc(8 + 8 * words, 0xa5);
  data.writeUInt32LE(register, 0);
  data.writeUInt32LE(value, 4);
  return data;
}

interface Proposed {
  readonly ticket: Ticket;
  readonly command: Buffer;
  readonly done: (outcome: WriteOutcome) => void;
}

/**
 * The simulator's lightweight state machine: a set of numbered registers. It handles its own
 * proposals and the loss of leadership as the SQL state machine does, and keeps a hash of the
 * entries that it has applied.
 */
export class RegisterMachine implements Service {
  #proposer: Proposer | undefined;
  #proof: LeaderProof | undefined;
  #followerReads: FollowerReads | undefined;
  readonly #clock: Clock;
  readonly #askLeader: () => Promise<EntryName>;
  readonly #paddingBytes: () => number;
  #registers = new Map<number, number>();
  #index = 0;
  #term = 0 as Term;
  #chain: Chain = emptyChain;
  #transition: Transition | undefined;
  #proposed: Proposed[] = [];
  #held: (readonly Applied[])[] | undefined;

  /**
   * @param askLeader asks the leader for its last applied entry, like `ClusterView.newestEntry`
   * @param paddingBytes returns the amount of padding to add to the next snapshot
   */
  constructor(clock: Clock, askLeader: () => Promise<EntryName>, paddingBytes: () => number) {
    this.#paddingBytes = paddingBytes;
    this.#clock = clock;
    this.#askLeader = askLeader;
  }

  attach(consensus: Consensus, proposer: Proposer): void {
    this.#proposer = proposer;
    this.#proof = new LeaderProof(consensus);
    this.#followerReads = new FollowerReads({
      clock: this.#clock,
      consensus,
      cluster: { newestEntry: this.#askLeader },
      limitMs: 300,
    });
  }

  /**
   * The object through which a leader confirms that it is still the leader before it serves a read,
   * as the real gateway does.
   */
  get proof(): LeaderProof {
    assert(this.#proof !== undefined, 'attached before anybody is served');
    return this.#proof;
  }

  /**
   * The object through which a follower waits until its state is fresh enough to serve a read, as
   * the real gateway does.
   */
  get followerReads(): FollowerReads {
    assert(this.#followerReads !== undefined, 'attached before anybody is served');
    return this.#followerReads;
  }

  get newestEntry(): EntryName {
    return { index: this.#index as Index, term: this.#term };
  }

  /**
   * Whether this server can serve follower reads: it is not the leader or a witness, and is not
   * restoring a snapshot. Mirrors `SqlStateMachine.follows`.
   */
  get follows(): boolean {
    const { isWitness, state } = this.#transition ?? {};
    return this.#held === undefined && !isWitness && state !== undefined && state !== 'leader';
  }

  get index(): number {
    return this.#index;
  }

  get restoring(): boolean {
    return this.#held !== undefined;
  }

  get chain(): Chain {
    return this.#chain;
  }

  get leadingTerm(): Term | undefined {
    const transition = this.#transition;
    if (this.#held !== undefined || transition?.isWitness) return undefined;
    return transition?.state === 'leader' && transition.ready ? transition.term : undefined;
  }

  /** Whether this server is handing over leadership, and therefore rejects writes. */
  get transferring(): boolean {
    return this.#transition?.transferring === true;
  }

  read(register: number): number | undefined {
    return this.#registers.get(register);
  }

  image(): string {
    return [...this.#registers].sort(([a], [b]) => a - b).join(' ');
  }

  /** Proposes a write. `done` is called exactly once, unless the process dies first. */
  write(command: Buffer, done: Proposed['done']): void {
    const term = this.leadingTerm;
    assert(term !== undefined && this.#proposer !== undefined, 'only a leader is asked to write');
    const ticket = this.#proposer.propose(term, command);
    this.#proposer.batches?.send();
    this.#proposed.push({ ticket, command, done });
  }

  apply(entries: readonly Applied[]): void {
    if (this.#held !== undefined) {
      this.#held.push(entries);
      return;
    }
    const done: Proposed[] = [];
    for (const { entry, ticket } of entries) {
      assert(
        entry.index === this.#index + 1,
        `entry ${entry.index} is applied after ${this.#index}`,
      );
      const proposed = ticket === undefined ? undefined : this.#proposed.shift();
      if (proposed?.ticket !== ticket) {
        throw new Violation(`entry ${entry.index} commits a proposal that is not the next one`);
      }
      // When Raft runs on another thread, locally proposed commands come back without their data.
      const data = proposed?.command ?? entry.data;
      this.#index = entry.index;
      this.#term = entry.term;
      this.#chain = extendChain(this.#chain, { ...entry, data });
      if (entry.type === 'command') {
        this.#registers.set(data.readUInt32LE(0), data.readUInt32LE(4));
      }
      if (proposed !== undefined) done.push(proposed);
    }
    for (const proposed of done) proposed.done('committed');
  }

  transition(transition: Transition): void {
    const before = this.#transition;
    this.#transition = transition;
    const led = before?.state === 'leader';
    if (!led || (transition.state === 'leader' && transition.term === before.term)) return;
    for (const proposed of this.#proposed.splice(0)) proposed.done('lost');
  }

  takeSnapshot(): SnapshotData {
    if (this.restoring) throw new Violation('a server takes a snapshot during a restore');
    const { low, high } = this.#chain;
    const content = Buffer.from(
      JSON.stringify({ index: this.#index, low, high, registers: [...this.#registers] }),
    );
    const padding = Buffer.alloc(this.#paddingBytes(), ' ');
    return {
      sizeBytes: content.length + padding.length,
      async *chunks() {
        for (let at = 0; at < content.length; at += 32) yield content.subarray(at, at + 32);
        if (padding.length > 0) yield padding;
      },
      release: () => {},
    };
  }

  async restore({ meta, data }: Snapshot): Promise<void> {
    assert(this.leadingTerm === undefined, 'a leader needs no snapshot');
    // Drop any entries that were buffered for an older snapshot, since this snapshot includes them.
    const held: (readonly Applied[])[] = [];
    this.#held = held;
    const content = await contentOf(data).catch((error: unknown) => {
      if (this.#held === held) throw error;
    });
    if (this.#held !== held || content === undefined) return;
    const { index, low, high, registers } = JSON.parse(content);
    assert(index === meta.index, `a snapshot of entry ${index} says that it is of ${meta.index}`);
    this.#index = index;
    this.#term = meta.term;
    this.#chain = { low, high };
    this.#registers = new Map(registers);
    this.#held = undefined;
    for (const entries of held) this.apply(entries);
  }
}

async function contentOf(data: SnapshotData): Promise<string> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of data.chunks()) chunks.push(Buffer.from(chunk));
  return Buffer.concat(chunks).toString();
}
