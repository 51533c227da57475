import { strict as assert } from 'node:assert';
import type { PeerMessage } from '../../src/raft/messages.ts';
import type { RaftOptions } from '../../src/raft/raft.ts';
import type { Entry, Role } from '../../src/raft/types.ts';
import type { Directive } from '../support/datadriven.ts';
import { id, index, term } from './cluster.ts';

/** The role of server `n` for options like `standbys=4,5 spares=6`. The other servers are voters. */
export function roleIn(options: Directive['options'], n: number): Role {
  const has = (names: string | undefined) => names?.split(',').includes(String(n)) ?? false;
  if (has(options.standbys)) return 'standby';
  return has(options.spares) ? 'spare' : 'voter';
}

/**
 * The options of Raft in a script. They have the same names as in `RaftOptions`, and are all numbers. Scripts are easier to read when
 * servers that start do not ask who leads.
 */
export function optionsOf(options: Directive['options']): Partial<RaftOptions> {
  const entries = Object.entries(options).filter(
    ([key]) => !['standbys', 'spares', 'witness', 'quick'].includes(key),
  );
  const given = Object.fromEntries(entries.map(([key, value]) => [key, Number(value)]));
  return { inquiryMs: Number.POSITIVE_INFINITY, ...given };
}

/** Gives server `n` the quick timing of real servers if an option like `quick=1,2` names it. */
export function timingIn(options: Directive['options'], n: number): Partial<RaftOptions> {
  if (!options.quick?.split(',').includes(String(n))) return {};
  return { quick: { electionTimeoutMs: 1000, promiseMs: 300, heartbeatMs: 100 } };
}

/** What a server knows at a start besides its log: `committed=3/2`, `leastLastTerm=3`. */
export function rememberedIn(options: Directive['options']): Partial<RaftOptions> {
  const [at, of] = options.committed?.split('/').map(Number) ?? [];
  return {
    committedBefore: at === undefined ? undefined : { index: index(at), term: term(of ?? 0) },
    leastLastTerm: term(Number(options.leastLastTerm ?? 0)),
  };
}

/** A message of this kind, with the fields that the options name. All other numbers are 0. */
export function messageOf(kind: string, options: Directive['options']): PeerMessage {
  const number = (name: string) => Number(options[name] ?? 0);
  const head = { term: term(number('term')) };
  const last = { lastIndex: index(number('last')), lastTerm: term(number('lastTerm')) };
  const prevIndex = index(number('prev'));
  const messages: Record<string, PeerMessage> = {
    requestVote: {
      kind: 'requestVote',
      ...head,
      ...last,
      candidate: id(number('from')),
      disruptLeader: options.disrupt === 'yes',
      preVote: options.preVote === 'yes',
      inquiry: number('inquiry'),
    },
    requestVoteResult: {
      kind: 'requestVoteResult',
      ...head,
      granted: options.granted === 'yes',
      preVote: options.preVote === 'yes',
      denial: number('denial'),
    },
    appendEntries: {
      kind: 'appendEntries',
      ...head,
      prevIndex,
      prevTerm: term(number('prevTerm')),
      leaderCommit: index(number('commit')),
      entries: entriesOf(options.entries ?? '', prevIndex),
      round: number('round'),
      hasShortLease: options.lease === 'short',
      timeoutStep: number('timeoutStep'),
    },
    appendEntriesResult: {
      kind: 'appendEntriesResult',
      ...head,
      rejected: index(number('rejected')),
      lastIndex: index(number('last')),
      round: number('round'),
      lacksSpace: options.space === 'no',
      hasReaders: false,
    },
    timeoutNow: { kind: 'timeoutNow', ...head, ...last },
  };
  const message = messages[kind];
  assert(message !== undefined, `no message ${kind}`);
  return message;
}

/**
 * `2,2,3` gives three commands of these terms, which follow the entry `prev`. `3!` gives a configuration that cannot be
 * decoded.
 */
function entriesOf(terms: string, prev: number): Entry[] {
  const words = terms.split(',').filter((word) => word !== '');
  return words.map((word, offset) => ({
    index: index(prev + 1 + offset),
    term: term(Number.parseInt(word, 10)),
    type: word.endsWith('!') ? 'change' : 'command',
    data: Buffer.alloc(8, 255),
  }));
}
