import { strict as assert } from 'node:assert';
import type { PeerMessage } from '../../src/raft/messages.ts';
import type { RaftOptions } from '../../src/raft/raft.ts';
import type { Entry, Role } from '../../src/raft/types.ts';
import type { Directive } from '../support/datadriven.ts';
import { id, index, term } from './cluster.ts';

/**
 * Returns server `n`'s role according to options such as `standbys=4,5 spares=6`. Unlisted servers
 * are voters.
 */
export function roleIn(options: Directive['options'], n: number): Role {
  const has = (names: string | undefined) => names?.split(',').includes(String(n)) ?? false;
  if (has(options.standbys)) return 'standby';
  return has(options.spares) ? 'spare' : 'voter';
}

/**
 * Parses a script's Raft options, which are all numbers and are named as in `RaftOptions`.
 * `inquiryMs` defaults to infinity, so that a starting server does not ask its peers who the leader
 * is. That keeps the scripts' output easier to read.
 */
export function optionsOf(options: Directive['options']): Partial<RaftOptions> {
  const entries = Object.entries(options).filter(
    ([key]) => !['standbys', 'spares', 'witness', 'quick'].includes(key),
  );
  const given = Object.fromEntries(entries.map(([key, value]) => [key, Number(value)]));
  return { inquiryMs: Number.POSITIVE_INFINITY, ...given };
}

/**
 * Gives server `n` the fast election timing of real servers, if an option like `quick=1,2` names
 * it.
 */
export function timingIn(options: Directive['options'], n: number): Partial<RaftOptions> {
  if (!options.quick?.split(',').includes(String(n))) return {};
  return { quick: { electionTimeoutMs: 1000, promiseMs: 300, heartbeatMs: 100 } };
}

/**
 * Parses what a server remembers at startup besides its log, such as `committed=3/2` or
 * `minLastTerm=3`.
 */
export function rememberedIn(options: Directive['options']): Partial<RaftOptions> {
  const [at, of] = options.committed?.split('/').map(Number) ?? [];
  return {
    committedBefore: at === undefined ? undefined : { index: index(at), term: term(of ?? 0) },
    minLastTerm: term(Number(options.minLastTerm ?? 0)),
  };
}

/** Builds a message of this kind from the fields in `options`. All other numbers are 0. */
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
 * Parses the entries that follow `prev`. `2,2,3` yields three commands with those terms, and `3!`
 * yields a configuration that cannot be decoded.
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

/** Builds a message from a line such as `appendEntries term=2 prev=1`. See `messageOf`. */
export function parseMessage(line: string): PeerMessage {
  const [kind = '', ...fields] = line.split(' ');
  return messageOf(kind, Object.fromEntries(fields.map((field) => field.split('='))));
}
