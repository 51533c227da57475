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

/**
 * The complete state of one Raft server. The functions in the other files of this directory mutate
 * it.
 */
export interface Core {
  readonly options: RaftOptions;
  readonly random: Random;
  readonly log: Log;
  readonly outbox: Outbox;
  /** The time of the current event. */
  now: Instant;
  /** The total time that the machine has spent suspended, which `now` does not include. */
  suspendedMs: number;
  /**
   * Until this time, a promise from before the restart may be in force, so this server neither
   * votes nor campaigns. That promise may be longer than the current settings would make it.
   */
  formerPromiseUntil: Instant;
  /** Set while this server must not vote, because it may have lost state. */
  admission: Admission | undefined;
  /** Set while this server may have voted in later terms than it knows of. */
  termCheck: TermCheck | undefined;
  /** The current term and this server's vote in it, which may not be durable yet. */
  vote: Vote;
  state: Follower | Candidate | Leader;
  /**
   * Whether this server has already let a competing candidate go first since it last heard from a
   * leader (see `yieldToCandidate` in election.ts).
   */
  hasYielded: boolean;
  contact: Contact;
  readonly timing: Timing;
  /**
   * The leader of the previous term, if this server had stopped hearing from it by the time the
   * current term began. Undefined otherwise, for example after a leadership transfer.
   */
  silentLeader: ServerId | undefined;
  /** The most recent leader known to this server: either itself or one that it followed. */
  lastLeader: { readonly id: ServerId; readonly term: Term } | undefined;
  contradiction: Contradiction | undefined;
  /**
   * The state of the startup poll that asks the voters whether there is a leader. Cleared once this
   * server hears from a leader or establishes that there is none.
   */
  inquiry: Inquiry | undefined;
  /** When and in which term this server started, which limits the terms that it accepts. */
  readonly start: { readonly at: Instant; readonly term: Term };
  /** The commit index last reported by a leader. It may be ahead of this server's log. */
  leaderCommit: Index;
  /** All entries up to this index are committed. */
  commitIndex: Index;
  /**
   * An entry beyond `commitIndex` that is known to be committed, but that this server may not have
   * received yet.
   */
  heardCommitted: EntryName | undefined;
  /**
   * Until this time, a follower asks the leader to send it entries immediately rather than in
   * batches, because a local read recently had to wait for an entry.
   */
  hasReadersUntil: Instant;
  /** All entries up to this index have been passed to the state machine. */
  appliedIndex: Index;
  /** The total payload size of the entries after `appliedIndex`. */
  unappliedBytes: number;
  /**
   * Entries read back from disk for the state machine. `entries` is undefined while the read is in
   * flight. This is only needed to replay a long log at startup; after that, entries are not
   * evicted until they have been applied.
   */
  fromDisk: { readonly from: Index; readonly entries: readonly Entry[] | undefined } | undefined;
  /** Whether this server's disk is full. */
  lacksSpace: boolean;
  /** All writes up to this sequence number are durable. */
  durableWrite: number;
  /**
   * The state of local snapshotting. No snapshot is taken while `gate` is closed.
   * - `taking`: a snapshot is being written.
   * - `failedAt`: the state of the log when the last attempt failed.
   * - `sizeBytes`: the size of the last one.
   * - `wanted`: the next one has been requested ahead of schedule.
   * - `replaces`: files on disk are corrupt, so the next one is due even if nothing has been
   *   applied since the last.
   */
  readonly snapshots: {
    taking: boolean;
    failedAt?:
      | { appliedIndex: Index; snapshotIndex: Index; bytesSinceSnapshot: number }
      | undefined;
    sizeBytes: number;
    wanted: boolean;
    replaces: boolean;
    readonly gate: SnapshotGate;
  };
}

/** A server's request to be allowed to vote. See admission.ts. */
export interface Admission {
  /** Distinguishes this request from those made before an earlier loss of state. */
  readonly nonce: number;
  /** Whether the data directory is an intact but older copy, rather than empty or damaged. */
  readonly isOutdated: boolean;
  /** The latest leader. `catchUpTo` is set if that leader does not support admission. */
  leader: { readonly term: Term; readonly catchUpTo: Index | undefined } | undefined;
}

/** A restarted server's search for elections that it has forgotten. See term-skip.ts. */
export interface TermCheck {
  /** The servers that have shown no later term than this server's. */
  readonly heard: Set<ServerId>;
  askAt: Instant;
}

/** Tracks when this server heard from the most recent leader, for `hasFreshContact`. */
export interface Contact {
  /** The term of the most recent leader, or 0 if this server has not heard from any. */
  readonly term: Term;
  readonly leader: ServerId | undefined;
  heardAt: Instant;
  /**
   * When contact with the leader resumed after the last long gap, or -Infinity if there has been no
   * such gap.
   */
  resumedAt: Instant;
}

/**
 * The poll with which a restarted server finds out whether the cluster has a leader. See
 * inquiry.ts.
 */
export interface Inquiry {
  /**
   * A nonce that the voters echo in their responses, so that a response to a poll from before the
   * restart is not counted.
   */
  readonly number: number;
  /** The servers that have replied that they are not the leader. */
  readonly denied: Set<ServerId>;
  askAt: Instant;
}

interface Follower {
  readonly kind: 'follower';
  /** The sender of the latest AppendEntries in this term. */
  leader: Sender | undefined;
  /**
   * Set when the connection from the leader breaks. Until the leader is heard from again, this
   * server reports to clients that there is no leader.
   */
  suspected: boolean;
  /**
   * When this server last heard from a leader. It refuses to vote for other servers for `promiseMs`
   * afterwards.
   */
  heardAt: Instant;
  /**
   * How long after `heardAt` this server refuses to vote for other servers. It is normally one
   * election timeout, and drops to `leaderLeasePromiseMs` when the connection from the leader breaks.
   */
  promiseMs: number;
  /**
   * The minimum time after `heardAt` during which this server must not vote for another server,
   * because the leader's lease relies on it.
   */
  leaderLeasePromiseMs: number;
  /**
   * A random number in [0, 1) that staggers the followers' election timeouts. It is redrawn on
   * every state change.
   */
  jitter: number;
  /**
   * Whether the election was postponed because this process was paused. Cleared on the next message
   * from the leader.
   */
  postponed: boolean;
  /** When this server will start an election, unless it hears from the leader first. */
  electionAt: Instant;
}

export interface Candidate {
  /** A pre-candidate checks that it could win before it increments its term. */
  readonly kind: 'preCandidate' | 'candidate';
  /**
   * The term of the election. During a pre-vote, this is the term that the candidate would start.
   */
  readonly term: Term;
  /** The servers that have granted their vote. */
  readonly granted: Set<ServerId>;
  /** The outdated servers that have consented instead, with their admission nonces. */
  readonly consents: Map<ServerId, number>;
  /** Whether the term was drawn at random, or will be after the pre-vote. */
  readonly skipsTerms: boolean;
  /** Whether the leader requested this election as part of a leadership transfer. */
  readonly disruptLeader: boolean;
  /**
   * The sequence number of the write that holds this server's own vote. The vote only counts once
   * that write is durable.
   */
  readonly voteWrite: number;
  /** When this election times out and the next one starts. */
  readonly electionAt: Instant;
  /** The number of times that this server has sent out its vote requests. */
  asked: number;
  /** When to resend the requests to the voters that have not granted their vote. */
  askAgainAt: Instant;
}

export interface Leader {
  readonly kind: 'leader';
  /**
   * This server's identity. It is kept here because a leader that removes itself can no longer find
   * its address in the configuration.
   */
  self: Sender;
  /** The replication progress of every other member, and of the departing server in `parting`. */
  readonly progress: Map<ServerId, Progress>;
  readonly rounds: Rounds;
  /** The index of this term's first entry. Committing it also commits all earlier entries. */
  readonly barrierIndex: Index;
  /**
   * The tickets that identify uncommitted proposals to their callers, keyed by the log index of
   * each proposal.
   */
  readonly tickets: Map<Index, Ticket>;
  readonly reads: Reads;
  change: PendingChange | undefined;
  parting: Parting | undefined;
  transfer: Transfer | undefined;
  /**
   * A TimeoutNow message that may still be in flight to server `to`. The target acts on it only if
   * its log ends at `lastIndex`, so the message becomes harmless once the target's log grows.
   */
  inFlightTimeoutNow: { readonly to: ServerId; readonly lastIndex: Index } | undefined;
  /** Whether any follower has reported a full disk to this leader. */
  heardOfFullDisk: boolean;
  /** When to send the next heartbeats. */
  beatAt: Instant;
  /** When the next batch of held-back entries is due for any follower. See batching.ts. */
  batchAt: Instant;
  /**
   * When the current wait for a commit began, or Infinity if all entries are committed. Used to
   * detect stalled commits (see batching.ts).
   */
  waitsSince: Instant;
  /** Until this time, no other server can be elected, so this server can serve reads locally. */
  leaderLeaseUntil: Instant;
}

/**
 * Reads waiting for the leader to confirm that it is still the leader (ReadIndex). One round of
 * messages confirms all reads in `inRound`. Reads that arrive during a round are queued in
 * `waiting` for the next one.
 */
interface Reads {
  waiting: Ticket[];
  round: number;
  inRound: Ticket[];
  /**
   * The commit index when the current round of leadership confirmation began. The state machine
   * must have applied all entries up to this index before the reads in `inRound` are served.
   */
  index: Index;
}

/** A membership change in progress. */
export interface PendingChange {
  readonly ticket: Ticket;
  readonly change: Change;
  /**
   * - `held`: waiting until this term's first entry is committed, and until the remaining voters
   *   are known to form a working quorum (see remaining-voters.ts).
   * - `catchUp`: the server being promoted to voter is receiving the entries that it is missing.
   * - `appended`: the new configuration is in the log, but not committed yet.
   */
  phase: 'held' | 'catchUp' | 'appended';
  /** When the change was requested. */
  readonly askedAt: Instant;
  /** The last log index at the time of the request. */
  readonly askedIndex: Index;
  /**
   * In the `catchUp` phase, the server being promoted receives its missing entries in rounds.
   * `target` is the log index that it must reach in the current round, `round` is that round's
   * number, and `roundAt` is its start time.
   */
  target: Index;
  round: number;
  roundAt: Instant;
  /** In the `appended` phase: the index of the new configuration entry. */
  index: Index;
}

/**
 * A server that has been removed or demoted to spare. Such a server normally receives no entries,
 * so it would never learn of the change and would keep starting elections. The leader therefore
 * continues to replicate to it until it has the configuration entry, or until `deadline`.
 */
interface Parting {
  readonly server: Server;
  readonly index: Index;
  readonly deadline: Instant;
}

/** A leadership transfer in progress. */
interface Transfer {
  /**
   * Identifies the request for this transfer. Undefined if there was no request, because the leader
   * is a witness (a server that serves no clients) and is giving up leadership on its own.
   */
  readonly ticket: Ticket | undefined;
  /** The target of the transfer. */
  readonly to: ServerId;
  /** The leader stops sending TimeoutNow after this time. */
  readonly sendTimeoutNowUntil: Instant;
  /** When the leader aborts the transfer. */
  deadline: Instant;
  /** The `lastIndex` of the latest TimeoutNow, or undefined if none has been sent. */
  sentIndex: Index | undefined;
  /**
   * Whether the target has responded since the transfer began or, if later, since the last
   * TimeoutNow. A response shows that its process is running.
   */
  responded: boolean;
}

export const never = Number.NEGATIVE_INFINITY as Instant;
export const forever = Number.POSITIVE_INFINITY as Instant;

/** Returns the instant `durationMs` after `at`. */
export function after(at: Instant, durationMs: number): Instant {
  return (at + durationMs) as Instant;
}

export function currentTerm(core: Core): Term {
  return core.vote.term;
}

/** Returns the members of the latest configuration in the log. */
export function servers(core: Core): readonly Server[] {
  return core.log.configuration.configuration.servers;
}

export function voters(core: Core): readonly Server[] {
  return servers(core).filter((server) => server.role === 'voter');
}

/** Returns the members that store the log, which are the voters and the standbys. */
export function replicas(core: Core): readonly Server[] {
  return servers(core).filter((server) => server.role !== 'spare');
}

export function findServer(core: Core, id: ServerId): Server | undefined {
  return servers(core).find((server) => server.id === id);
}

export function isVoter(core: Core): boolean {
  return findServer(core, core.options.id)?.role === 'voter';
}

/**
 * Returns whether a member is known to be a witness, a server that votes but serves no clients.
 * Only the leader knows this about other members, and it learns it from each member's first
 * response.
 */
export function isWitness({ options, state }: Core, id: ServerId): boolean {
  if (id === options.id) return options.isWitness;
  return state.kind === 'leader' && state.progress.get(id)?.isWitness === true;
}

export function isSoleVoter(core: Core): boolean {
  return isVoter(core) && voters(core).length === 1;
}

/**
 * Returns whether this server may start an election. Normally only voters may, but so may a former
 * voter whose removal or demotion is not committed yet, since it may be the only server that has
 * the entry: "a server that is not part of its own latest configuration should still start new
 * elections, as it might still be needed until the Cnew entry is committed" (Raft dissertation,
 * section 4.2.2).
 */
export function mayCampaign(core: Core): boolean {
  const { commitIndex, log, options } = core;
  if (core.admission?.isOutdated === false) return false;
  if (log.lastTerm < (options.minLastTerm ?? 0)) return false;
  if (isVoter(core)) return true;
  if (log.configuration.index <= commitIndex) return false;
  return formerServer(core, options.id)?.role === 'voter';
}

/** Looks up a member in the previous configuration. */
export function formerServer(core: Core, id: ServerId): Server | undefined {
  return formerServers(core).find((server) => server.id === id);
}

/** Returns the members of the previous configuration. */
export function formerServers({ log }: Core): readonly Server[] {
  return log.configurationAt((log.configuration.index - 1) as Index).configuration.servers;
}

/**
 * Returns a random duration between one and two election timeouts (Raft paper, section 5.2:
 * "election timeouts are chosen randomly").
 */
export function drawElectionMs(core: Core): number {
  return core.timing.electionTimeoutMs(core.now) * (1 + randomFraction(core));
}

/** Returns a random number in [0, 1). */
export function randomFraction(core: Core): number {
  const steps = 1 << 20;
  return core.random.int(0, steps - 1) / steps;
}

/** Sets the term and vote, and queues them to be persisted. */
export function setVote(core: Core, vote: Vote): void {
  if (vote.term > core.vote.term && core.contact.term === core.vote.term) {
    const silentFrom = after(core.contact.heardAt, core.timing.connectedPromiseMs / 2);
    core.silentLeader = core.now >= silentFrom ? core.contact.leader : undefined;
  }
  core.vote = vote;
  core.outbox.vote(vote);
}

/**
 * Makes this server a follower in `term`, which must be at least the current term. If it was the
 * leader, its pending reads and membership change are rejected. Pending proposals get no individual
 * response: their callers learn from the loss of leadership that the outcome is unknown.
 */
export function becomeFollower(core: Core, term: Term, leader: Sender | undefined): void {
  if (core.state.kind === 'leader') abandon(core, core.state);
  if (term > currentTerm(core)) setVote(core, { term, votedFor: undefined });
  // Remember when the old leader was last heard from, even across a term change. Its lease relies
  // on this server not voting for anyone else for a while afterwards.
  const before = core.state.kind === 'follower' ? core.state : undefined;
  const heardAt = leader === undefined ? (before?.heardAt ?? never) : core.now;
  core.state = {
    kind: 'follower',
    leader,
    suspected: false,
    heardAt,
    promiseMs: before?.promiseMs ?? core.options.electionTimeoutMs,
    leaderLeasePromiseMs: before?.leaderLeasePromiseMs ?? core.options.electionTimeoutMs,
    jitter: 0,
    postponed: false,
    electionAt: core.now,
  };
  restartTimer(core);
}

/** Resets a follower's election timer with a fresh random timeout. */
export function restartTimer(core: Core): void {
  if (core.state.kind !== 'follower') return;
  core.state.jitter = randomFraction(core);
  core.state.electionAt = after(core.now, core.timing.silenceMs(core.state.jitter, core.now));
}

/** Settles the pending reads, membership change and transfer of a leader that is stepping down. */
function abandon(core: Core, leader: Leader): void {
  const { reads, change, transfer } = leader;
  for (const ticket of [...reads.inRound, ...reads.waiting]) {
    core.outbox.refuse(ticket, 'leadershipLost');
  }
  if (change !== undefined) core.outbox.refuse(change.ticket, 'serverLeadershipLost');
  if (transfer?.ticket !== undefined) core.outbox.done(transfer.ticket, core.appliedIndex);
}
