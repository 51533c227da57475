import type {
  Change,
  Effects,
  Event,
  Outbound,
  Sender,
  Settlement,
} from '../../src/raft/events.ts';
import type {
  AppendEntries,
  AppendEntriesResult,
  PeerMessage,
  RequestVote,
  RequestVoteResult,
  TimeoutNow,
} from '../../src/raft/messages.ts';
import { Raft, type RaftOptions, type RaftStart } from '../../src/raft/raft.ts';
import type { StateFormat } from '../../src/raft/state-format.ts';
import type { Entry } from '../../src/raft/types.ts';
import { id, instant, TestSnapshotData, testOptions } from './cluster.ts';
import { summaryOf } from './log-summary.ts';
import {
  change,
  command,
  commands,
  markedFormat,
  metaAt,
  type Roles,
  threeVoters,
} from './marked-entries.ts';
import { parseMessage } from './script-options.ts';

/** Overrides for a message, with plain numbers for terms and indexes. */
type Fields<M> = { [K in keyof M]?: M[K] extends number ? number : M[K] };

export interface Setup extends Partial<RaftOptions>, Partial<RaftStart> {
  /** The members, which are `threeVoters` by default. */
  readonly roles?: Roles;
  /** The members before entry 2 changed them to `roles`. Without them, entry 2 is a barrier. */
  readonly formerRoles?: Roles;
  readonly format?: StateFormat;
  /** Where every random number lies in its range. The default is 0.5. */
  readonly fraction?: number;
}

export const peer = (n: number): Sender => ({ id: id(n), address: `s${n}` });
export const quick = { electionTimeoutMs: 400, promiseMs: 200, heartbeatMs: 40 };

/**
 * Raft on one server, whose peers, disk and clock are played by the test. Each event returns the
 * server, whose `sent`, `effects` and `summary` then describe that event.
 *
 * By default, this is server 2 in term 2, with a log that ends at entry 2 of that term. Its random
 * numbers are constant, so all its times are exact: the election timeout is 1000 ms plus 500 ms of
 * jitter, and its promise is 400 ms.
 */
export class SingleServer {
  readonly raft: Raft;
  now: number;
  suspendedMs = 0;
  /** While set, no write completes. */
  isDiskStuck = false;
  /** The messages that the latest event has caused. */
  sent: Outbound[] = [];
  /** The effects of the latest event, followed by those of completing its writes. */
  steps: Effects[] = [];
  /** The default sender of a message. */
  readonly #neighbor: number;
  readonly #settled = new Map<number, Settlement>();
  readonly #rounds = new Map<bigint, number>();
  #tickets = 0;

  constructor({
    roles = threeVoters,
    formerRoles,
    fraction = 0.5,
    format = markedFormat,
    now = 5000,
    vote = { term: 2, votedFor: undefined },
    entries = [
      change(1, 1, formerRoles ?? roles),
      formerRoles ? change(2, 2, roles) : { ...command(2, 2), type: 'barrier' },
    ],
    older,
    snapshot,
    awaitsAdmission,
    ...options
  }: Setup = {}) {
    this.now = now;
    this.#neighbor = options.id === id(1) ? 2 : 1;
    this.raft = new Raft(
      testOptions(id(2), { promiseMs: 400, inquiryMs: Number.POSITIVE_INFINITY, ...options }),
      { now, vote, snapshot, entries, older, awaitsAdmission },
      { int: (min, max) => Math.min(max, min + Math.floor(fraction * (max - min + 1))) },
      format,
    );
  }

  get status() {
    return this.raft.status();
  }

  get state() {
    return this.status.state;
  }

  /** The time until the server's timer is due. */
  get timerMs(): number {
    return this.raft.nextDeadline - this.now;
  }

  get recipients(): number[] {
    return this.sent.map(({ to }) => Number(to.id));
  }

  get effects(): Effects {
    return this.steps[0];
  }

  /** The latest event's effects on the log, such as `append 6; 2 <- 5/3 [6]; apply 6`. */
  get summary(): string {
    return this.steps.flatMap(summaryOf).join('; ');
  }

  /** The leader's view of its first follower. */
  get follower() {
    return this.status.peers[0];
  }

  /** Lets time pass without firing the timer. */
  wait(ms: number): this {
    this.now = instant(this.now + ms);
    return this;
  }

  tick(afterMs = this.timerMs): this {
    return this.wait(afterMs).step({ type: 'tick' });
  }

  tickAt(now: number): this {
    return this.tick(now - this.now);
  }

  step(event: Event): this {
    this.steps = [];
    this.sent = [];
    let effects = this.#handle(event);
    while (effects.persist !== undefined && !this.isDiskStuck) {
      this.#send(effects.persist.then);
      effects = this.#handle({ type: 'persisted', write: effects.persist.write });
    }
    return this;
  }

  #handle(event: Event): Effects {
    const effects = this.raft.step(event, this.now, this.suspendedMs);
    this.steps.push(effects);
    this.#send(effects.send);
    for (const settlement of effects.settle) this.#settled.set(settlement.ticket, settlement);
    return effects;
  }

  #send(all: readonly Outbound[]): void {
    this.sent.push(...all);
    for (const { to, message } of all) {
      if (message.kind === 'appendEntries') this.#rounds.set(to.id, message.round);
    }
  }

  /** Delivers a message such as `appendEntries term=2 prev=1`, whose other numbers are 0. */
  receive(sender: number | Sender, line: string, fields: Fields<PeerMessage> = {}): this {
    return this.#receive(sender, { ...parseMessage(line), ...fields });
  }

  #receive(sender: number | Sender, fields: Fields<PeerMessage>): this {
    const from = typeof sender === 'number' ? peer(sender) : sender;
    const message = { term: this.raft.term, ...fields } as PeerMessage;
    return this.step({ type: 'receive', from, message });
  }

  /** Delivers a heartbeat that announces the quick timeouts. */
  hear(fields: Fields<AppendEntries> = {}, peer = this.#neighbor): this {
    return this.#receive(peer, {
      kind: 'appendEntries',
      prevIndex: 2,
      prevTerm: 2,
      leaderCommit: 0,
      entries: [],
      round: 1,
      hasShortLease: true,
      timeoutStep: 1,
      wantsStanding: true,
      ...fields,
    });
  }

  /** Delivers an AppendEntries of term 3 that follows the given entry, and announces nothing. */
  append(prevIndex: number, prevTerm: number, { from = this.#neighbor, ...fields } = {}): this {
    return this.receive(from, 'appendEntries term=3 round=7', { prevIndex, prevTerm, ...fields });
  }

  /** Delivers a snapshot in term 3. */
  install(index: number, lastTerm: number, { from = this.#neighbor, ...fields } = {}): this {
    const data = new TestSnapshotData({ index, commands: 0 });
    const snapshot = { meta: metaAt(index, lastTerm), data };
    return this.#receive(from, { kind: 'installSnapshot', term: 3, snapshot, ...fields });
  }

  disconnect(peer = this.#neighbor): this {
    return this.step({ type: 'disconnected', peer: id(peer) });
  }

  /** Delivers a pre-vote request for term 3 from a server with the same log. */
  ask(fields: Fields<RequestVote> = {}, peer = 3): this {
    return this.#receive(peer, {
      kind: 'requestVote',
      term: 3,
      candidate: id(peer),
      lastIndex: 2,
      lastTerm: 2,
      disruptLeader: false,
      preVote: true,
      inquiry: 0,
      ...fields,
    });
  }

  /** Like `ask`, but returns whether the request was granted. */
  grants(fields: Fields<RequestVote> = {}, peer = 3): boolean {
    return this.ask(fields, peer).sent.some(
      ({ message }) => 'granted' in message && message.granted,
    );
  }

  /** Grants the pre-vote or vote that the server is requesting for term 3. */
  vote(peer: number, fields: Fields<RequestVoteResult> = {}): this {
    const preVote = this.state !== 'candidate';
    const usual = { kind: 'requestVoteResult', term: 3, granted: true, denial: 0 } as const;
    return this.#receive(peer, { ...usual, preVote, ...fields });
  }

  timeoutNow(fields: Fields<TimeoutNow> = {}, peer = this.#neighbor): this {
    const usual = { kind: 'timeoutNow', lastIndex: 2, lastTerm: 2 } as const;
    return this.#receive(peer, { ...usual, ...fields });
  }

  /** Wins the next term after 2000 ms, and lets `peers` store its barrier. */
  lead(...peers: number[]): this {
    const term = this.raft.term + 1;
    this.tick(2000);
    for (const state of ['preCandidate', 'candidate']) {
      for (const peer of this.recipients) if (this.state === state) this.vote(peer, { term });
    }
    for (const peer of peers) this.ack(peer);
    return this;
  }

  /** Responds to the latest AppendEntries for `from`, and acknowledges the whole log. */
  ack(from: number, fields: Fields<AppendEntriesResult> = {}, isWitness = false): this {
    const usual = {
      kind: 'appendEntriesResult',
      rejected: 0,
      lastIndex: this.status.lastIndex,
      round: this.#rounds.get(id(from)) ?? 0,
      lacksSpace: false,
      hasReaders: false,
      standing: { promiseMs: 400, admissionNonce: 0 },
    } as const;
    return this.#receive({ ...peer(from), isWitness }, { ...usual, ...fields });
  }

  /** Acknowledges the entries up to `lastIndex` in round 1 of term 3, and promises nothing. */
  accept(lastIndex: number, { from = this.#neighbor, ...fields } = {}): this {
    return this.receive(from, 'appendEntriesResult term=3 round=1', { lastIndex, ...fields });
  }

  reject(rejected: number, lastIndex: number, fields = {}): this {
    return this.accept(lastIndex, { rejected, ...fields });
  }

  propose(first = command(0, 0), ...more: Entry[]): this {
    const proposals = [first, ...more].map(({ data }) => ({ ticket: 0, command: data }));
    return this.step({ type: 'propose', term: this.raft.term, proposals });
  }

  read(): this {
    return this.step({ type: 'read', ticket: ++this.#tickets });
  }

  transfer(to?: number): this {
    const ticket = ++this.#tickets;
    return this.step({ type: 'transfer', ticket, to: to === undefined ? to : id(to) });
  }

  change(change: Change): this {
    return this.step({ type: 'change', ticket: ++this.#tickets, change });
  }

  /** The outcomes of the reads, transfers and changes so far: an index, an error or `pending`. */
  get outcomes(): (number | string)[] {
    return Array.from({ length: Math.max(this.#tickets, this.#settled.size) }, (_, at) => {
      const one = this.#settled.get(at + 1);
      if (one === undefined) return 'pending';
      if (one.outcome === 'done') return one.index;
      return one.detail === undefined ? one.why : `${one.why}: ${one.detail}`;
    });
  }
}

const firstServer = { id: id(1), now: 0, promiseMs: 1000 };

/** Sets up server 1 at time 0 in term 2, with the entries 1/1 (the members), 2/1, 3/2 and 4/2. */
export function withCommands({ roles, ...setup }: Setup = {}): Setup {
  return { ...firstServer, entries: [change(1, 1, roles), ...commands(2, 1, 2, 2)], ...setup };
}

/** Sets up server 1 of a new cluster at time 0 in term 1, with the highest random numbers. */
export function bootstrapped(roles: Roles, setup: Setup = {}): Setup {
  const disk = { vote: { term: 1, votedFor: undefined }, entries: [change(1, 1, roles)] };
  return { ...firstServer, ...disk, fraction: 1, inquiryMs: 50, ...setup };
}
