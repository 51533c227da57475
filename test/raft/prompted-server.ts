import { seededRandom } from '../../src/base/random.ts';
import type { Effects, Event, Outbound } from '../../src/raft/events.ts';
import { Raft } from '../../src/raft/raft.ts';
import { id, TestSnapshotData, testOptions } from './cluster.ts';
import { change, commands, markedFormat, metaAt, threeVoters } from './marked-entries.ts';

export const peer = (n: number) => ({ id: id(n), address: `s${n}` });

/**
 * Server 1, whose peers are played by the test. It starts in term 2, by default with the entries
 * 1/1 (three voters), 2/1, 3/2 and 4/2. Each event returns a summary of its effects on the log.
 */
export class PromptedServer {
  readonly raft: Raft;
  now = 0;
  /** Unless this is set, each write completes at once. */
  holdsWrites = false;
  /** The effects and the messages of the last event, without the completion of its write. */
  effects: Effects;
  sent: Outbound['message'][] = [];

  /** @param given the contents of the disk, and Raft options */
  constructor(given = {}) {
    const { roles = threeVoters, snapshot, older, awaitsAdmission, ...rest } = given;
    const { entries = [change(1, 1, roles), ...commands(2, 1, 2, 2)], ...options } = rest;
    const vote = { term: 2, votedFor: undefined };
    const start = { now: 0, vote, snapshot, entries, older, awaitsAdmission };
    const all = testOptions(id(1), { inquiryMs: Number.POSITIVE_INFINITY, ...options });
    this.raft = new Raft(all, start, seededRandom(1), markedFormat);
  }

  step(event: Event): string {
    const effects = this.raft.step(event, this.now);
    let { persist } = effects;
    const outbound = [...effects.send, ...(persist?.then ?? [])];
    this.effects = effects;
    this.sent = outbound.map(({ message }) => message);
    const lines = [...summaryOf(effects), ...outbound.flatMap(summaryOfMessage)];
    while (persist !== undefined && !this.holdsWrites) {
      const later = this.raft.step({ type: 'persisted', write: persist.write }, this.now);
      lines.push(...summaryOf(later), ...later.send.flatMap(summaryOfMessage));
      persist = later.persist;
    }
    return lines.join('; ');
  }

  tick(afterMs: number): string {
    this.now += afterMs;
    return this.step({ type: 'tick' });
  }

  /** Delivers a message from server 2 in term 3, unless `fields` say otherwise. */
  receive(kind: string, { from = peer(2), ...fields }): string {
    return this.step({ type: 'receive', from, message: { kind, term: 3, ...fields } });
  }

  /** Delivers an AppendEntries that follows the entry `prevIndex`/`prevTerm`. */
  append(prevIndex: number, prevTerm: number, fields = {}): string {
    const usual = { entries: [], leaderCommit: 0, round: 7, hasShortLease: false, timeoutStep: 0 };
    return this.receive('appendEntries', { prevIndex, prevTerm, ...usual, ...fields });
  }

  install(index: number, lastTerm: number, fields = {}): string {
    const data = new TestSnapshotData({ index, commands: 0 });
    const snapshot = { meta: metaAt(index, lastTerm), data };
    return this.receive('installSnapshot', { snapshot, ...fields });
  }

  /** Wins the election of term 3, at 10 s. */
  lead(): this {
    this.tick(10_000);
    for (const preVote of [true, false]) {
      for (const from of [peer(2), peer(3)]) {
        this.receive('requestVoteResult', { from, granted: true, preVote, denial: 0 });
      }
    }
    return this;
  }

  propose(...entries: { data: Buffer }[]): string {
    const proposals = entries.map(({ data }, ticket) => ({ ticket, command: data }));
    return this.step({ type: 'propose', term: 3, proposals });
  }

  /** Delivers a follower's acknowledgement of the entries up to `lastIndex`. */
  accept(lastIndex: number, fields = {}): string {
    const usual = { rejected: 0, round: 1, lacksSpace: false, hasReaders: false };
    return this.receive('appendEntriesResult', { lastIndex, ...usual, ...fields });
  }

  reject(rejected: number, lastIndex: number, fields = {}): string {
    return this.accept(lastIndex, { rejected, ...fields });
  }

  /** The leader's view of server 2. */
  get follower() {
    return this.raft.status().peers[0];
  }
}

function summaryOf(effects: Effects): string[] {
  const { apply, persist, restore, shipSnapshot, takeSnapshot } = effects;
  return [
    effects.ignored && 'ignore',
    effects.transition?.contradiction && 'withdraw',
    effects.discard && 'discard',
    restore && `install ${restore.meta.index}`,
    persist?.truncateFrom && `truncate ${persist.truncateFrom}`,
    persist?.append.length && `append ${persist.append.map(({ index }) => index)}`,
    apply.length && `apply ${apply.map(({ entry }) => entry.index)}`,
    takeSnapshot && `snapshot ${takeSnapshot.index}/${takeSnapshot.term}`,
    shipSnapshot && `ship ${shipSnapshot.meta.index} to ${shipSnapshot.to.id}`,
    ...effects.readEntries.map(({ from, to }) => `read ${from} for ${to}`),
  ].filter(Boolean);
}

/** An AppendEntries reads `2 <- 4/2 [5,6]`: the recipient, the previous entry and the entries. */
function summaryOfMessage({ to, message }: Outbound): string[] {
  const { entries, kind, lastIndex, prevIndex, prevTerm, rejected } = message;
  if (kind === 'appendEntries')
    return [`${to.id} <- ${prevIndex}/${prevTerm} [${entries.map(({ index }) => String(index))}]`];
  if (kind !== 'appendEntriesResult') return [];
  return [rejected === 0 ? `accept ${lastIndex}` : `reject ${rejected} hint ${lastIndex}`];
}
