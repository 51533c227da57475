import { strict as assert } from 'node:assert';
import type { Applied, Effects, Transition } from '../../src/raft/events.ts';
import type { Entry, Instant } from '../../src/raft/types.ts';
import type { TestServer } from './cluster.ts';

/**
 * Checks after each step that a cluster satisfies the properties in figure 3 of the Raft paper, and
 * that reads are linearizable. Throws on a violation.
 */
export class Checkers {
  /** The leader of each term. */
  readonly #leaders = new Map<number, TestServer['id']>();
  /** The content of each entry and the term of its predecessor, keyed by index and term. */
  readonly #entries = new Map<string, string>();
  /** The term and the content of the committed entry at each index. */
  readonly #committed: string[] = [];
  #acknowledged = 0;
  #reads = 0;

  /** The index of the last entry that was acknowledged to its client. */
  get acknowledged(): number {
    return this.#acknowledged;
  }

  get summary() {
    const committed = this.#committed.length;
    return { committed, leaders: this.#leaders.size, reads: this.#reads };
  }

  /**
   * "Log Matching: if two logs contain an entry with the same index and term, then the logs are
   * identical in all entries up through the given index".
   */
  stepped(on: TestServer, { persist }: Effects): void {
    for (const entry of persist?.append ?? []) {
      const before = on.log[entry.index - 1 - (on.log[0]?.index ?? 0)];
      const snapshot = on.disk.snapshot?.meta;
      const prevTerm =
        before?.term ?? (snapshot?.index === entry.index - 1 ? snapshot.term : undefined);
      const content = `${entry.type} ${entry.data.toString('hex')}`;
      same(this.#entries, nameOf(entry), content, 'entries with one name are the same');
      if (prevTerm === undefined) continue;
      same(this.#entries, `before ${nameOf(entry)}`, `${prevTerm}`, 'logs match before an entry');
    }
  }

  /** "State Machine Safety": no two servers apply different entries at one index. */
  applied(_on: TestServer, applied: readonly Applied[]): void {
    for (const { entry, ticket } of applied) {
      const known = this.#committed[entry.index];
      const content = `${entry.term} ${entry.data.toString('hex')}`;
      assert(known === undefined || known === content, `applied the same at ${entry.index}`);
      this.#committed[entry.index] = content;
      if (ticket !== undefined) this.#acknowledged = Math.max(this.#acknowledged, entry.index);
    }
  }

  /**
   * "Election Safety" and "Leader Completeness". C servers also require each member to have a
   * distinct address.
   */
  transition(on: TestServer, { configuration, state, term }: Transition): void {
    const addresses = new Set(configuration.servers.map(({ address }) => address));
    assert(addresses.size === configuration.servers.length, 'no two members have one address');
    if (state !== 'leader') return;
    const known = this.#leaders.get(term);
    assert(known === undefined || known === on.id, `one leader in term ${term}`);
    if (known !== undefined) return;
    this.#leaders.set(term, on.id);
    const log = new Map(on.log.map((entry) => [entry.index as number, entry]));
    for (const [at, content] of this.#committed.entries()) {
      const entry = log.get(at);
      if (content === undefined || (entry === undefined && at <= on.machine.index)) continue;
      const has = entry === undefined ? 'nothing' : `${entry.term} ${entry.data.toString('hex')}`;
      assert.equal(has, content, `the leader of term ${term} has the committed entry ${at}`);
    }
  }

  /**
   * Checks a read that saw the log up to `index`: it must include every entry that was acknowledged
   * before the read began.
   */
  read(acknowledgedBefore: number, index: number): void {
    this.#reads++;
    assert(index >= acknowledgedBefore, `a read at ${index} misses ${acknowledgedBefore}`);
  }

  /**
   * Checks a read from a leader with a lease: the leader must have applied every acknowledged
   * entry.
   */
  lease(server: TestServer, now: Instant): void {
    if (server.raft === undefined || now >= server.raft.leaderLeaseUntil) return;
    this.#reads++;
    assert(
      server.machine.index >= this.#acknowledged,
      `the lease of ${server.id} at ${server.machine.index} misses ${this.#acknowledged}`,
    );
  }
}

function nameOf(entry: Entry): string {
  return `${entry.index}/${entry.term}`;
}

function same(known: Map<string, string>, name: string, content: string, what: string): void {
  const before = known.get(name);
  assert(before === undefined || before === content, `${what}: ${name}`);
  if (before === undefined) known.set(name, content);
}
