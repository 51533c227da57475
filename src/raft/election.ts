import { isInTouch } from './contact.ts';
import {
  after,
  becomeFollower,
  type Candidate,
  type Core,
  chance,
  currentTerm,
  drawElectionMs,
  isSoleVoter,
  isVoter,
  mayCampaign,
  never,
  restartTimer,
  setVote,
  voters,
} from './core.ts';
import type { Sender } from './events.ts';
import { onDenial, tickInquiry } from './inquiry.ts';
import type { RequestVote, RequestVoteResult, TimeoutNow } from './messages.ts';
import { majority } from './quorum.ts';
import type { Index, ServerId, Term } from './types.ts';

/** Starts an election when the leader has been silent for too long, and sends the requests for votes again. */
export function tickElection(core: Core): void {
  const { state } = core;
  if (state.kind === 'leader') return;
  tickInquiry(core);
  if (core.now >= state.electionAt) {
    if (postponeAfterStall(core)) return;
    if (mayCampaign(core)) startPreVote(core);
    else becomeFollower(core, currentTerm(core), undefined);
  } else if (state.kind !== 'follower' && core.now >= state.askAgainAt) {
    ask(core, state);
  }
}

/**
 * A timer that fires late means that this process did not run, so the leader's messages may be
 * waiting in the socket, or the leader may have been paused together with this server. The election
 * is postponed only once, so that a server whose timers are always late still starts one.
 */
function postponeAfterStall({ now, state, timing }: Core): boolean {
  if (state.kind !== 'follower' || state.suspected || state.postponed) return false;
  if (!timing.isQuick || now < after(state.electionAt, timing.heartbeatMs / 2)) return false;
  state.postponed = true;
  state.electionAt = after(now, 2 * timing.heartbeatMs);
  return true;
}

/**
 * The connection from `peer` has broken. If `peer` is the leader, its process may have ended. The next election then
 * starts when the promise to the leader ends. This is the earliest time at which a vote is allowed, and earlier than the
 * usual random time. To avoid split votes, the voters start one after the other, in the order of
 * their ids, with one heartbeat interval between them. If the leader has only lost a connection, it connects again long
 * before that.
 */
export function suspectLeader(core: Core, peer: ServerId): void {
  const { options, state, timing } = core;
  if (state.kind !== 'follower' || state.leader?.id !== peer || state.suspected) return;
  state.suspected = true;
  state.promiseMs = state.leasePromiseMs;
  if (!mayCampaign(core)) return;
  const before = voters(core).filter(({ id }) => id < options.id && id !== peer);
  const spreadMs = (before.length + chance(core) / 2) * timing.heartbeatMs;
  state.electionAt = after(
    state.heardAt,
    state.promiseMs + timing.reconnectMs(core.now) + spreadMs,
  );
}

/**
 * Asks the voters whether this server would win an election, without changing their terms (Raft dissertation, section
 * 9.6). A server that is the only voter starts the election at once.
 */
function startPreVote(core: Core): void {
  if (isSoleVoter(core)) {
    startElection(core, false);
    return;
  }
  const candidate: Candidate = {
    kind: 'preCandidate',
    term: (currentTerm(core) + 1) as Term,
    granted: new Set([core.options.id]),
    disruptLeader: false,
    voteWrite: 0,
    electionAt: after(core.now, drawElectionMs(core)),
    asked: 0,
    askAgainAt: core.now,
  };
  core.state = candidate;
  ask(core, candidate);
}

/**
 * When to ask again. A voter refuses a pre-vote for a while after it has heard the leader. It may have
 * heard the leader up to one heartbeat later than this server, so the first requests follow each other quickly.
 */
function askAgainMs(core: Core, { asked, kind }: Candidate): number {
  const { heartbeatMs } = core.timing;
  return kind === 'preCandidate' && asked <= 4 ? heartbeatMs / 4 : heartbeatMs;
}

/** Starts a new term, votes for this server, and asks the other voters (Raft paper, section 5.2). */
function startElection(core: Core, disruptLeader: boolean): void {
  const term = (currentTerm(core) + 1) as Term;
  setVote(core, { term, votedFor: core.options.id });
  const candidate: Candidate = {
    kind: 'candidate',
    term,
    granted: new Set(),
    disruptLeader,
    voteWrite: core.outbox.nextWrite,
    electionAt: after(core.now, drawElectionMs(core)),
    asked: 0,
    askAgainAt: core.now,
  };
  core.state = candidate;
  ask(core, candidate);
}

/** Whether this server has won an election. Its own vote counts only when the vote is on the disk. */
export function hasWon(core: Core): boolean {
  const { state } = core;
  if (state.kind !== 'candidate') return false;
  if (core.durableWrite >= state.voteWrite) state.granted.add(core.options.id);
  return hasMajority(core, state);
}

function hasMajority(core: Core, candidate: Candidate): boolean {
  const all = voters(core);
  const granted = all.filter((server) => candidate.granted.has(server.id));
  return granted.length >= majority(all.length) && all.length > 0;
}

function ask(core: Core, candidate: Candidate): void {
  candidate.asked++;
  candidate.askAgainAt = after(core.now, askAgainMs(core, candidate));
  const { log, options, outbox } = core;
  const message: RequestVote = {
    kind: 'requestVote',
    term: candidate.term,
    candidate: options.id,
    lastIndex: log.lastIndex,
    lastTerm: log.lastTerm,
    disruptLeader: candidate.disruptLeader,
    preVote: candidate.kind === 'preCandidate',
    inquiry: 0,
  };
  for (const server of voters(core)) {
    if (server.id === options.id || candidate.granted.has(server.id)) continue;
    if (message.preVote) outbox.send(server, message);
    else outbox.sendDurably(server, message);
  }
}

/**
 * Answers a candidate that asks for a vote (Raft paper, sections 5.2 and 5.4.1). This server answers even if its own
 * configuration says that it is no voter. The entry that makes it a voter may not have arrived yet, and without its
 * vote the entry might never arrive (Raft dissertation, section 4.1: "servers process incoming RPC requests without
 * consulting their current configurations"). The candidate counts only the votes of voters.
 */
export function onRequestVote(core: Core, from: Sender, message: RequestVote): void {
  if (!message.disruptLeader && followsLeader(core)) {
    // Do not adopt the term of the candidate. A server that cannot hear the leader must not depose it (Raft dissertation,
    // section 4.2.3). The lease of the leader relies on this refusal too.
    answer(core, from, message, false);
    return;
  }
  if (message.preVote) {
    const granted = message.term >= currentTerm(core) && isUpToDate(core, message);
    answer(core, from, message, granted);
    if (granted) giveWay(core, message);
    else if (!isUpToDate(core, message)) goFirst(core);
    return;
  }
  if (message.term > currentTerm(core)) becomeFollower(core, message.term, undefined);
  const { term, votedFor } = core.vote;
  const granted =
    message.term === term &&
    core.state.kind === 'follower' &&
    (votedFor === undefined || votedFor === message.candidate) &&
    isUpToDate(core, message);
  if (granted) {
    if (votedFor === undefined) setVote(core, { term, votedFor: message.candidate });
    restartTimer(core);
  }
  answer(core, from, message, granted);
}

/**
 * Prevents a split vote when two servers ask each other for a pre-vote. Both would get it, start the same term, and
 * vote for themselves. So the server with the shorter log, or with the higher id, becomes a follower for a short time
 * and lets the other server go first. It does this only once, because the other server may be unable to receive
 * answers.
 */
function giveWay(core: Core, other: RequestVote): void {
  const { log, options } = core;
  if (core.state.kind !== 'preCandidate' || core.gaveWay) return;
  const level = other.lastIndex === log.lastIndex && other.lastTerm === log.lastTerm;
  if (level && other.candidate > options.id) return;
  core.gaveWay = true;
  const delayMs = (2 + chance(core)) * core.timing.heartbeatMs;
  core.state = {
    kind: 'follower',
    leader: undefined,
    suspected: false,
    heardAt: never,
    promiseMs: options.electionTimeoutMs,
    leasePromiseMs: options.electionTimeoutMs,
    jitter: chance(core),
    postponed: false,
    electionAt: after(core.now, delayMs),
  };
}

/**
 * The leader is gone, and a server that lacks entries has asked for a pre-vote. That server cannot get this vote, so this server does not
 * wait until it is next (`suspectLeader`). Under load a late follower always lacks entries (batching.ts).
 */
function goFirst(core: Core): void {
  const { state, timing } = core;
  if (state.kind !== 'follower' || followsLeader(core)) return;
  // This server's timeout may have grown much longer than that of the server that asks.
  const isSilent = timing.isQuick && state.leader !== undefined;
  if (!state.suspected && !isSilent) return;
  // Several servers may have got the request.
  const soon = after(core.now, (chance(core) * timing.heartbeatMs) / 8);
  if (soon < state.electionAt) state.electionAt = soon;
}

/** Whether this server is the leader, or has promised the leader to vote for no other. */
function followsLeader(core: Core): boolean {
  const { state } = core;
  if (state.kind === 'leader') return true;
  if (state.kind !== 'follower') return false;
  return core.now < after(state.heardAt, state.promiseMs);
}

/**
 * Whether the log of the candidate is at least as up-to-date as the log of this server. "If the logs have last entries
 * with different terms, then the log with the later term is more up-to-date. If the logs end with the same term, then
 * whichever log is longer is more up-to-date" (Raft paper, section 5.4.1).
 */
function isUpToDate(core: Core, candidate: { lastIndex: Index; lastTerm: Term }): boolean {
  const { lastIndex, lastTerm } = core.log;
  if (candidate.lastTerm < (core.options.leastLastTerm ?? 0)) return false;
  if (candidate.lastTerm !== lastTerm) return candidate.lastTerm > lastTerm;
  return candidate.lastIndex >= lastIndex;
}

/**
 * Answers a request for a vote. An answer to a pre-vote has the term of the request, or the current term if that is
 * higher.
 */
function answer(core: Core, to: Sender, request: RequestVote, granted: boolean): void {
  const own = currentTerm(core);
  const term = request.preVote && request.term > own ? request.term : own;
  const { preVote } = request;
  const denial = core.state.kind === 'leader' ? 0 : request.inquiry;
  core.outbox.sendDurably(to, { kind: 'requestVoteResult', term, granted, preVote, denial });
}

/** Counts a vote. Votes for another term and votes of servers that are no voters do not count. */
export function onRequestVoteResult(core: Core, from: Sender, message: RequestVoteResult): void {
  const { state } = core;
  const own = currentTerm(core);
  // A refused pre-vote repeats the term of the request, which is own + 1. Only a higher term shows that a newer term exists.
  const newer = message.preVote && !message.granted ? own + 1 : own;
  if (message.term > newer && !(message.preVote && message.granted)) {
    becomeFollower(core, message.term, undefined);
    return;
  }
  onDenial(core, from, message);
  if (state.kind !== 'preCandidate' && state.kind !== 'candidate') return;
  if (!message.granted || message.term !== state.term) return;
  if (message.preVote !== (state.kind === 'preCandidate')) return;
  if (!voters(core).some((server) => server.id === from.id)) return;
  state.granted.add(from.id);
  if (state.kind === 'preCandidate' && hasMajority(core, state)) startElection(core, false);
}

/**
 * The leader transfers its leadership to this server, which starts an election at once (Raft dissertation, section
 * 3.10). There is no pre-vote: the voters would refuse it, because they still hear the leader.
 *
 * The log of this server must end exactly like that of the leader. The last entries need not be on the disk yet: this
 * server's vote and its requests for votes leave after them. A TimeoutNow that may be old is ignored, because the
 * leader may have given up the transfer. A witness never obeys: only C servers and older versions ask it.
 */
export function onTimeoutNow(core: Core, from: Sender, message: TimeoutNow): void {
  const { log, state } = core;
  if (message.term > currentTerm(core)) {
    becomeFollower(core, message.term, undefined);
    return;
  }
  if (message.term < currentTerm(core) || state.kind !== 'follower') return;
  if (state.leader?.id !== from.id || !isVoter(core) || core.options.isWitness) return;
  if (message.lastIndex !== log.lastIndex || message.lastTerm !== log.lastTerm) return;
  if (!isInTouch(core)) return;
  startElection(core, true);
}
