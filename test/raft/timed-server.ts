import { encodeConfiguration } from '../../src/protocol/configuration.ts';
import type { Change, Effects, Event, Outbound, Settlement } from '../../src/raft/events.ts';
import type {
  AppendEntries,
  AppendEntriesResult,
  PeerMessage,
  RequestVote,
  RequestVoteResult,
  TimeoutNow,
} from '../../src/raft/messages.ts';
import { Raft, type RaftOptions } from '../../src/raft/raft.ts';
import type { Entry, Role } from '../../src/raft/types.ts';
import { commandOf, id, index, instant, members, term, testOptions } from './cluster.ts';

/** Overrides for a message, with plain numbers for terms and indexes. */
type Fields<M> = { [K in keyof M]?: M[K] extends number ? number : M[K] };

type Roles = Readonly<Record<number, Role>>;

export interface Setup extends Partial<RaftOptions> {
  /** The members, which are `threeVoters` by default. */
  readonly roles?: Roles;
  /** The members before entry 2 changed them to `roles`. Without them, entry 2 is a barrier. */
  readonly formerRoles?: Roles;
  readonly votedFor?: number;
  readonly awaitsAdmission?: boolean;
  /** Starts the server without a log or a term. */
  readonly isEmpty?: boolean;
  /** Where every random number lies in its range. The default is 0.5. */
  readonly fraction?: number;
}

export const threeVoters = { 1: 'voter', 2: 'voter', 3: 'voter' } as const;
export const fiveVoters = { ...threeVoters, 4: 'voter', 5: 'voter' } as const;
export const quick = { electionTimeoutMs: 400, promiseMs: 200, heartbeatMs: 40 };

/**
 * Server 2 of a cluster whose other members are played by the test. It starts in term 2, with a log
 * that ends at entry 2 of that term. Its random numbers are constant, so all its times are exact:
 * the election timeout is 1000 ms plus 500 ms of jitter, and its promise is 400 ms.
 */
export class TimedServer {
  readonly raft: Raft;
  now = instant(5000);
  suspendedMs = 0;
  /** While set, no write completes. */
  isDiskStuck = false;
  /** The messages that the latest event has caused. */
  sent: Outbound[] = [];
  readonly #settled = new Map<number, Settlement>();
  readonly #rounds = new Map<bigint, number>();
  #tickets = 0;

  constructor(setup: Setup = {}) {
    const { roles = threeVoters, formerRoles, votedFor, fraction = 0.5, ...rest } = setup;
    const { awaitsAdmission = false, isEmpty, ...given } = rest;
    const entry = (at: number, all: Roles | undefined): Entry => ({
      index: index(at),
      term: term(at),
      type: all ? 'change' : 'barrier',
      data: all ? encodeConfiguration(members(all)) : Buffer.alloc(8),
    });
    const entries = isEmpty ? [] : [entry(1, formerRoles ?? roles), entry(2, formerRoles && roles)];
    const vote = {
      term: term(entries.length),
      votedFor: votedFor === undefined ? undefined : id(votedFor),
    };
    this.raft = new Raft(
      testOptions(id(2), { promiseMs: 400, inquiryMs: Number.POSITIVE_INFINITY, ...given }),
      { now: this.now, vote, snapshot: undefined, entries, awaitsAdmission },
      { int: (min, max) => min + Math.floor(fraction * (max - min + 1)) },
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

  /** Lets time pass without firing the timer. */
  wait(ms: number): this {
    this.now = instant(this.now + ms);
    return this;
  }

  tick(afterMs = this.timerMs): this {
    return this.wait(afterMs).step({ type: 'tick' });
  }

  step(event: Event): this {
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

  #receive(peer: number, fields: Fields<PeerMessage>, isWitness = false): this {
    const from = { id: id(peer), address: `s${peer}`, isWitness };
    const message = { term: this.raft.term, ...fields } as PeerMessage;
    return this.step({ type: 'receive', from, message });
  }

  /** Delivers a heartbeat from server 1, which announces the quick timeouts. */
  hear(fields: Fields<AppendEntries> = {}, peer = 1): this {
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

  disconnect(peer = 1): this {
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

  timeoutNow(fields: Fields<TimeoutNow> = {}, peer = 1): this {
    const usual = { kind: 'timeoutNow', lastIndex: 2, lastTerm: 2 } as const;
    return this.#receive(peer, { ...usual, ...fields });
  }

  /** Makes the server the leader of term 3, whose barrier is entry 3, and lets `peers` store it. */
  lead(...peers: number[]): this {
    this.tick();
    for (const state of ['preCandidate', 'candidate']) {
      for (const peer of this.recipients) if (this.state === state) this.vote(peer);
    }
    for (const peer of peers) this.ack(peer);
    return this;
  }

  /** Responds to the latest AppendEntries for `peer`, and acknowledges the whole log. */
  ack(peer: number, fields: Fields<AppendEntriesResult> = {}, isWitness = false): this {
    const usual = {
      kind: 'appendEntriesResult',
      rejected: 0,
      lastIndex: this.status.lastIndex,
      round: this.#rounds.get(id(peer)) ?? 0,
      lacksSpace: false,
      hasReaders: false,
      standing: { promiseMs: 400, admissionNonce: 0 },
    } as const;
    return this.#receive(peer, { ...usual, ...fields }, isWitness);
  }

  propose(): this {
    const proposals = [{ ticket: 0, command: commandOf('a') }];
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
