import type { Random } from '../base/random.ts';
import type { Change, Contradiction, Sender, Ticket } from './events.ts';
import type { Log } from './log.ts';
import type { RaftOptions } from './options.ts';
import type { Outbox } from './outbox.ts';
import type { Progress } from './progress.ts';
import type { Rounds } from './rounds.ts';
import type { SnapshotGate } from './state-format.ts';
import type { Timing } from './timing.ts';
import type { Entry, EntryName, Index, Instant, Server, ServerId, Term, Vote } from './types.ts';

/** The whole state of one Raft server. The other files of this folder have functions that change it. */
export interface Core {
  readonly options: RaftOptions;
  readonly random: Random;
  readonly log: Log;
  readonly outbox: Outbox;
  /** The time of the current event. */
  now: Instant;
  /** The current term and the vote in it. They may still be on their way to the disk. */
  vote: Vote;
  state: Follower | Candidate | Leader;
  /** Whether this server has let another candidate go first since it last heard a leader (`giveWay` in election.ts). */
  gaveWay: boolean;
  contact: Contact;
  readonly timing: Timing;
  /** The leader that had fallen silent when the current term began. One that handed over had not. */
  silentLeader: ServerId | undefined;
  /** The newest leader that this server has been, or has followed. */
  lastLeader: { readonly id: ServerId; readonly term: Term } | undefined;
  contradiction: Contradiction | undefined;
  /** From the start of this server until it hears a leader, or knows that there is none. */
  inquiry: Inquiry | undefined;
  /** Limits how far messages can raise the term. */
  termRise: TermRise;
  /** What the last leader that this server heard has committed. This server may not have all of it yet. */
  leaderCommit: Index;
  /** All entries up to this index are committed. */
  commitIndex: Index;
  /** This entry is committed, too, but this server may not have it yet. */
  heardCommitted: EntryName | undefined;
  /** Until this instant a follower asks for each entry at once, because a read has waited for one. */
  hasReadersUntil: Instant;
  /** All entries up to this index were given to the state machine. */
  appliedIndex: Index;
  /** The data size of the entries after `appliedIndex`. */
  unappliedBytes: number;
  /**
   * Entries that come from the disk for the state machine. `entries` is undefined while they are being read. Only a start with a long log needs
   * them: later, entries leave the memory when they are applied.
   */
  fromDisk: { readonly from: Index; readonly entries: readonly Entry[] | undefined } | undefined;
  /** The disk of this server is full. */
  lacksSpace: boolean;
  /** All writes up to this number are on the disk. */
  durableWrite: number;
  /**
   * The snapshots that this server takes. `taking`: one is being written. `retryAt`: the next one may start when this
   * index is applied. `sizeBytes`: the size of the last one. `wanted`: the next one is due now. `replaces`: it is
   * due even if nothing was applied since the last one, because files on the disk are damaged. None is taken while the `gate` is closed.
   */
  readonly snapshots: {
    taking: boolean;
    retryAt: Index;
    sizeBytes: number;
    wanted: boolean;
    replaces: boolean;
    readonly gate: SnapshotGate;
  };
}

/** When this server has heard the newest leader. `isInTouch` needs it. */
export interface Contact {
  /** The term of the newest leader; 0 before this server has heard any leader. */
  readonly term: Term;
  readonly leader: ServerId | undefined;
  heardAt: Instant;
  /** When the leader was heard again after the last long gap; -Infinity if there was no long gap. */
  resumedAt: Instant;
}

/** Where the present interval of `riseMs` began: see terms.ts. */
interface TermRise {
  /** The term at `since`; 0 if the server had no term yet. */
  readonly from: Term;
  readonly since: Instant;
}

/** The question of a server that has started, whether another one leads: see inquiry.ts. */
export interface Inquiry {
  /** Other servers repeat it, so that an answer to an earlier question, before this server started, does not count. */
  readonly number: number;
  /** The servers that do not lead. */
  readonly denied: Set<ServerId>;
  askAt: Instant;
}

interface Follower {
  readonly kind: 'follower';
  /** The server that has sent the newest AppendEntries of this term. */
  leader: Sender | undefined;
  /** The connection from the leader has broken. Until the leader is heard again, clients are told that there is no leader. */
  suspected: boolean;
  /** When a leader was last heard. For `promiseMs` after that, this server does not vote for another server. */
  heardAt: Instant;
  /** An election timeout, or `leasePromiseMs` when the connection from the leader has broken. */
  promiseMs: number;
  /** The lease of the leader relies on a promise of this length. */
  leasePromiseMs: number;
  /** A number in [0, 1) that spreads the followers' election timeouts. It is drawn at each change of state. */
  jitter: number;
  /** The election was postponed because this process did not run, and the leader has not been heard since. */
  postponed: boolean;
  /** When this server starts an election, if it does not hear the leader before. */
  electionAt: Instant;
}

export interface Candidate {
  /** A pre-candidate asks whether it would get the votes, before it starts a new term. */
  readonly kind: 'preCandidate' | 'candidate';
  /** The term of the election. In a pre-vote: the term that would be started. */
  readonly term: Term;
  /** The servers that have granted their vote. */
  readonly granted: Set<ServerId>;
  /** The leader has asked for this election, to transfer its leadership. */
  readonly disruptLeader: boolean;
  /** The write with this server's own vote. The vote counts when this write is on the disk. */
  readonly voteWrite: number;
  /** When the election has failed and the next one starts. */
  readonly electionAt: Instant;
  /** How often this server has sent requests for votes. */
  asked: number;
  /** When it sends them again to the voters that have not granted their vote. */
  askAgainAt: Instant;
}

export interface Leader {
  readonly kind: 'leader';
  /** This server. When a leader removes itself, the configuration does not have its address any more. */
  self: Sender;
  /** What the leader knows about each other member, and about the server in `parting`. */
  readonly progress: Map<ServerId, Progress>;
  readonly rounds: Rounds;
  /** The first entry of this term. When it is committed, all entries before it are committed too. */
  readonly barrierIndex: Index;
  /** The tickets of the proposals that are not committed yet, by the index of their entry. */
  readonly tickets: Map<Index, Ticket>;
  readonly reads: Reads;
  change: PendingChange | undefined;
  parting: Parting | undefined;
  transfer: Transfer | undefined;
  /**
   * A TimeoutNow that the server `to` may still receive. The server obeys only if its log ends at `lastIndex`, so the
   * message is harmless when that log has grown.
   */
  looseTimeoutNow: { readonly to: ServerId; readonly lastIndex: Index } | undefined;
  /** A follower has said during this leadership that its disk is full. */
  heardOfFullDisk: boolean;
  /** When to send the next heartbeats. */
  beatAt: Instant;
  /** When a follower gets the next batch of entries that wait for it (batching.ts). */
  batchAt: Instant;
  /** Since when entries wait for the next commit; Infinity when all are committed (batching.ts). */
  waitsSince: Instant;
  /** Until this instant no other server can be elected, and this server can answer reads from its own state. */
  leaseUntil: Instant;
}

/**
 * Reads that wait until the leader has proved that it is still the leader (ReadIndex). One round of messages proves it
 * for all reads in `inRound`. Reads that come during the round are in `waiting`, and get the next round.
 */
interface Reads {
  waiting: Ticket[];
  round: number;
  inRound: Ticket[];
  /** The commit index at the start of the round. The state machine must have applied it before the reads are answered. */
  index: Index;
}

/** A membership change that is not finished. */
export interface PendingChange {
  readonly ticket: Ticket;
  readonly change: Change;
  /**
   * - `held`: the change waits until the first entry of this term is committed, and until it is clear that the
   *   remaining voters can commit (remaining-voters.ts).
   * - `catchUp`: the server that is to become a voter gets the entries that it does not have.
   * - `appended`: the new configuration is in the log, and waits for its commit.
   */
  phase: 'held' | 'catchUp' | 'appended';
  /** When the change was requested. */
  readonly askedAt: Instant;
  /** The last entry of the log at that time. */
  readonly askedIndex: Index;
  /** Only for `catchUp`: the index that the server must reach in this round, the number of the round, and when it began. */
  target: Index;
  round: number;
  roundAt: Instant;
  /** Only for `appended`: the entry with the new configuration. */
  index: Index;
}

/**
 * A server that was removed or made a spare. Such a server gets no entries, so it would never learn of the change, and
 * would go on starting elections. So the leader still sends it entries until it has the one with the change, or until
 * `deadline`.
 */
interface Parting {
  readonly server: Server;
  readonly index: Index;
  readonly deadline: Instant;
}

/** A transfer of leadership that is not finished. */
interface Transfer {
  /** Undefined: nobody has asked for the transfer, because this server is a witness. */
  readonly ticket: Ticket | undefined;
  /** The server that is to become the leader: the target. */
  readonly to: ServerId;
  /** After this instant the leader sends no TimeoutNow any more. */
  readonly orderUntil: Instant;
  /** When the leader gives up the transfer. */
  deadline: Instant;
  /** The `lastIndex` of the newest TimeoutNow; undefined before the first. */
  sentIndex: Index | undefined;
  /**
   * Whether the target has answered since the transfer began, or since the newest TimeoutNow. If so, its process is
   * running.
   */
  answered: boolean;
}

export const never = Number.NEGATIVE_INFINITY as Instant;
export const forever = Number.POSITIVE_INFINITY as Instant;

/** The instant that is `durationMs` after `at`. */
export function after(at: Instant, durationMs: number): Instant {
  return (at + durationMs) as Instant;
}

export function currentTerm(core: Core): Term {
  return core.vote.term;
}

/** The members in the newest configuration of the log. */
export function servers(core: Core): readonly Server[] {
  return core.log.configuration.configuration.servers;
}

export function voters(core: Core): readonly Server[] {
  return servers(core).filter((server) => server.role === 'voter');
}

export function findServer(core: Core, id: ServerId): Server | undefined {
  return servers(core).find((server) => server.id === id);
}

export function isVoter(core: Core): boolean {
  return findServer(core, core.options.id)?.role === 'voter';
}

/** Whether a member is known to be a witness. The leader learns it from the first answer of the member. */
export function isWitness({ options, state }: Core, id: ServerId): boolean {
  if (id === options.id) return options.isWitness;
  return state.kind === 'leader' && state.progress.get(id)?.isWitness === true;
}

export function isSoleVoter(core: Core): boolean {
  return isVoter(core) && voters(core).length === 1;
}

/**
 * Whether this server may start an election. Normally only a voter may. But as long as its removal or demotion is not
 * committed, a former voter may too: "a server that is not part of its own latest configuration should still start new
 * elections, as it might still be needed until the Cnew entry is committed" (Raft dissertation, section 4.2.2). It may
 * be the only server that has this entry.
 */
export function mayCampaign(core: Core): boolean {
  const { commitIndex, log, options } = core;
  if (log.lastTerm < (options.leastLastTerm ?? 0)) return false;
  if (isVoter(core)) return true;
  if (log.configuration.index <= commitIndex) return false;
  return formerServer(core, options.id)?.role === 'voter';
}

/** Finds a member in the configuration before the newest one. */
export function formerServer(core: Core, id: ServerId): Server | undefined {
  return formerServers(core).find((server) => server.id === id);
}

/** The members in the configuration before the newest one. */
export function formerServers({ log }: Core): readonly Server[] {
  return log.configurationAt((log.configuration.index - 1) as Index).configuration.servers;
}

/**
 * A random duration between one and two election timeouts (Raft paper, section 5.2: "election timeouts are chosen
 * randomly").
 */
export function drawElectionMs(core: Core): number {
  return core.timing.electionTimeoutMs(core.now) * (1 + chance(core));
}

/** A random number in [0, 1). */
export function chance(core: Core): number {
  const steps = 1 << 20;
  return core.random.int(0, steps - 1) / steps;
}

/** Sets term and vote, and has them written to the disk. */
export function setVote(core: Core, vote: Vote): void {
  if (vote.term > core.vote.term && core.contact.term === core.vote.term) {
    const silentFrom = after(core.contact.heardAt, core.timing.connectedPromiseMs / 2);
    core.silentLeader = core.now >= silentFrom ? core.contact.leader : undefined;
  }
  core.vote = vote;
  core.outbox.vote(vote);
}

/**
 * Makes this server a follower in `term`, which must not be below the current term. If the server was the leader, its
 * waiting reads and changes are refused. Proposals get no refusal: the transition says that their outcome is unknown.
 */
export function becomeFollower(core: Core, term: Term, leader: Sender | undefined): void {
  if (core.state.kind === 'leader') abandon(core, core.state);
  if (term > currentTerm(core)) setVote(core, { term, votedFor: undefined });
  // Keep the promise also when the term rises. The old leader relies on it for its lease.
  const before = core.state.kind === 'follower' ? core.state : undefined;
  const heardAt = leader === undefined ? (before?.heardAt ?? never) : core.now;
  core.state = {
    kind: 'follower',
    leader,
    suspected: false,
    heardAt,
    promiseMs: before?.promiseMs ?? core.options.electionTimeoutMs,
    leasePromiseMs: before?.leasePromiseMs ?? core.options.electionTimeoutMs,
    jitter: 0,
    postponed: false,
    electionAt: core.now,
  };
  restartTimer(core);
}

/** Starts the time after which a follower starts an election, with a new random duration. */
export function restartTimer(core: Core): void {
  if (core.state.kind !== 'follower') return;
  core.state.jitter = chance(core);
  core.state.electionAt = after(core.now, core.timing.silenceMs(core.state.jitter, core.now));
}

/** Ends the reads, the change and the transfer of a leader that steps down. */
function abandon(core: Core, leader: Leader): void {
  const { reads, change, transfer } = leader;
  for (const ticket of [...reads.inRound, ...reads.waiting]) {
    core.outbox.refuse(ticket, 'leadershipLost');
  }
  if (change !== undefined) core.outbox.refuse(change.ticket, 'serverLeadershipLost');
  if (transfer?.ticket !== undefined) core.outbox.done(transfer.ticket, core.appliedIndex);
}
