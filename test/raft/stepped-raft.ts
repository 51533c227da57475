import { encodeConfiguration } from '../../src/protocol/configuration.ts';
import type { Change, Effects, Event, Sender } from '../../src/raft/events.ts';
import type { PeerMessage } from '../../src/raft/messages.ts';
import { Raft, type RaftOptions, type RaftStart } from '../../src/raft/raft.ts';
import { plainFormat } from '../../src/raft/state-format.ts';
import type { Entry, Role } from '../../src/raft/types.ts';
import { commandOf, id, index, instant, members, term, testOptions } from './cluster.ts';
import { messageOf } from './script-options.ts';

export type Roles = Record<number, Role>;

export const peer = (n: number): Sender => ({ id: id(n), address: `s${n}` });

/** Returns an entry of term 1: a configuration if `roles` is given, and otherwise a command. */
export function entryAt(at: number, roles?: Roles): Entry {
  const data = roles ? encodeConfiguration(members(roles)) : commandOf('x');
  return { index: index(at), term: term(1), type: roles ? 'change' : 'command', data };
}

/** Returns the metadata of a snapshot of term 1. */
export function metaAt(at: number, roles: Roles) {
  const configuration = members(roles);
  return { index: index(at), term: term(1), configuration, configurationIndex: index(1) };
}

/** Builds a message from a line such as `appendEntries term=2 prev=1`. See `messageOf`. */
export function parseMessage(line: string): PeerMessage {
  const [kind = '', ...fields] = line.split(' ');
  return messageOf(kind, Object.fromEntries(fields.map((field) => field.split('='))));
}

/**
 * Raft on server 1, whose peers are played by the test. Its writes are durable at once, unless
 * `holdsWrites` is set, and every random number is the highest possible.
 */
export class SteppedRaft {
  readonly raft: Raft;
  now = 0;
  holdsWrites = false;

  constructor(
    roles: Roles,
    options: Partial<RaftOptions> = {},
    start: Partial<RaftStart> = {},
    format = plainFormat,
  ) {
    const vote = { term: term(1), votedFor: undefined };
    const usual = { now: instant(0), vote, snapshot: undefined, entries: [entryAt(1, roles)] };
    const random = { int: (_min: number, max: number) => max };
    this.raft = new Raft(testOptions(id(1), options), { ...usual, ...start }, random, format);
  }

  /** Returns the effects of the event, followed by those of completing its writes. */
  step(event: Event): Effects[] {
    const effects = this.raft.step(event, instant(this.now));
    const write = this.holdsWrites ? undefined : effects.persist?.write;
    return [effects, ...(write ? this.step({ type: 'persisted', write }) : [])];
  }

  tick(now: number): Effects[] {
    this.now = now;
    return this.step({ type: 'tick' });
  }

  receive(from: number | Sender, line: string, more: object = {}): Effects[] {
    const sender = typeof from === 'number' ? peer(from) : from;
    return this.step({
      type: 'receive',
      from: sender,
      message: { ...parseMessage(line), ...more },
    });
  }

  /** Wins term 2 at time 2000, with the votes of servers 2 and 3 if they are needed. */
  elect(): this {
    this.tick(2000);
    for (const preVote of ['yes', 'no']) {
      const line = `requestVoteResult term=2 granted=yes preVote=${preVote}`;
      for (const from of [2, 3]) this.receive(from, line);
    }
    return this;
  }

  /** Has these servers acknowledge the whole log. */
  acknowledge(...servers: (number | Sender)[]): Effects[] {
    const line = `appendEntriesResult term=2 round=1 last=${this.raft.status().lastIndex}`;
    return servers.flatMap((from) => this.receive(from, line));
  }

  propose(): Effects[] {
    const proposals = [{ ticket: 1, command: commandOf('x') }];
    return this.step({ type: 'propose', term: this.raft.term, proposals });
  }

  change(change: Change): Effects[] {
    return this.step({ type: 'change', ticket: 2, change });
  }
}

/** Returns the messages in the effects, whether or not they wait for a write. */
export function sentIn(effects: readonly Effects[]) {
  return effects.flatMap(({ send, persist }) => [...send, ...(persist?.then ?? [])]);
}

export function recipientsIn(effects: readonly Effects[]): number[] {
  return sentIn(effects).map(({ to }) => Number(to.id));
}
