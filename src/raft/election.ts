import { hasFreshContact } from './contact.ts';
import {
  after,
  becomeFollower,
  type Candidate,
  type Core,
  currentTerm,
  drawElectionMs,
  isSoleVoter,
  isVoter,
  mayCampaign,
  never,
  randomFraction,
  replicas,
  restartTimer,
  setVote,
  voters,
} from './core.ts';
import type { Sender } from './events.ts';
import { onDenial, tickInquiry } from './inquiry.ts';
import type { RequestVote, RequestVoteResult, TimeoutNow } from './messages.ts';
import { majority } from './quorum.ts';
import { drawTerm, noteDrawnTerm } from './term-skip.ts';
import type { Index, Server, ServerId, Term } from './types.ts';

/**
 * Starts an election if the leader has been silent for too long, and retries outstanding vote
 * requests.
 */
export function tickElection(core: Core): void {
  const { state } = core;
  if (state.kind === 'leader') return;
  tickInquiry(core);
  if (core.now >= state.electionAt) {
    if (state.kind === 'follower' && core.now < core.formerPromiseUntil) {
      state.electionAt = core.formerPromiseUntil;
      return;
    }
    if (postponeAfterStall(core)) return;
    if (mayCampaign(core)) startPreVote(core);
    else becomeFollower(core, currentTerm(core), undefined);
  } else if (state.kind !== 'follower' && core.now >= state.askAgainAt) {
    requestVotes(core, state);
  }
}

/**
 * Postpones the election if its timer fired late, which means that this process was paused. The
 * leader may well be alive: its messages may be waiting in the socket, or it may have been paused
 * too. The election is postponed only once, so that a server whose timers are always late can still
 * campaign. Returns whether it was postponed.
 */
function postponeAfterStall({ now, state, timing }: Core): boolean {
  if (state.kind !== 'follower' || state.suspected || state.postponed) return false;
  if (!timing.isQuick || now < after(state.electionAt, timing.heartbeatMs / 2)) return false;
  state.postponed = true;
  state.electionAt = after(now, 2 * timing.heartbeatMs);
  return true;
}

/**
 * Handles a broken connection from `peer`. If `peer` is the leader, its process may have died, so
 * this server does not wait for the usual randomized timeout. It schedules the election for the
 * earliest time at which the leader's lease allows voting. To avoid split votes, voters start in id
 * order, one heartbeat interval apart. A leader that has merely lost a connection reconnects long
 * before then.
 */
export function suspectLeader(core: Core, peer: ServerId): void {
  const { options, state, timing } = core;
  if (state.kind !== 'follower' || state.leader?.id !== peer || state.suspected) return;
  state.suspected = true;
  state.promiseMs = state.leaderLeasePromiseMs;
  if (!mayCampaign(core)) return;
  const before = voters(core).filter(({ id }) => id < options.id && id !== peer);
  const spreadMs = (before.length + randomFraction(core) / 2) * timing.heartbeatMs;
  state.electionAt = after(
    state.heardAt,
    state.promiseMs + timing.reconnectMs(core.now) + spreadMs,
  );
}

/**
 * Asks the voters whether this server would win an election, without affecting their terms (Raft
 * dissertation, section 9.6). A server that needs nobody's support skips the pre-vote.
 */
function startPreVote(core: Core): void {
  if (isSoleVoter(core) && (core.admission === undefined || replicas(core).length === 1)) {
    startElection(core, false);
    return;
  }
  const candidate: Candidate = {
    kind: 'preCandidate',
    term: (currentTerm(core) + 1) as Term,
    granted: new Set(),
    consents: new Map(),
    skipsTerms: core.termCheck !== undefined,
    disruptLeader: false,
    voteWrite: 0,
    electionAt: after(core.now, drawElectionMs(core)),
    asked: 0,
    askAgainAt: core.now,
  };
  core.state = candidate;
  countOwnVote(core, candidate);
  requestVotes(core, candidate);
}

/**
 * Returns the delay before vote requests are retried. The first few retries are quick, because a
 * rejection is often short-lived: a voter rejects pre-votes for a while after hearing from the
 * leader, and it may have heard from the leader up to one heartbeat later than this server did.
 */
function askAgainMs(core: Core, { asked, kind }: Candidate): number {
  const { heartbeatMs } = core.timing;
  return kind === 'preCandidate' && asked <= 4 ? heartbeatMs / 4 : heartbeatMs;
}

/**
 * Starts a new term, votes for this server, and requests the other voters' votes (Raft paper,
 * section 5.2).
 */
function startElection(
  core: Core,
  disruptLeader: boolean,
  skipsTerms = core.termCheck !== undefined,
): void {
  const term = skipsTerms ? drawTerm(core, currentTerm(core)) : ((currentTerm(core) + 1) as Term);
  setVote(core, { term, votedFor: core.options.id });
  const candidate: Candidate = {
    kind: 'candidate',
    term,
    granted: new Set(),
    consents: new Map(),
    skipsTerms,
    disruptLeader,
    voteWrite: core.outbox.nextWrite,
    electionAt: after(core.now, drawElectionMs(core)),
    asked: 0,
    askAgainAt: core.now,
  };
  core.state = candidate;
  requestVotes(core, candidate);
}

/**
 * Returns whether this server has won the election. Its own vote only counts once it is durable.
 */
export function hasWon(core: Core): boolean {
  const { state } = core;
  if (state.kind !== 'candidate') return false;
  if (core.durableWrite >= state.voteWrite) countOwnVote(core, state);
  return hasSupport(core, state);
}

/** Returns the consents without which this server would not have won (see admission.ts). */
export function decidingConsents(core: Core): ReadonlyMap<ServerId, number> {
  const { state } = core;
  return state.kind === 'candidate' && !hasMajority(core, state) ? state.consents : new Map();
}

function countOwnVote({ admission, options }: Core, candidate: Candidate): void {
  if (admission === undefined) candidate.granted.add(options.id);
  else candidate.consents.set(options.id, admission.nonce);
}

function hasSupport(core: Core, candidate: Candidate): boolean {
  const { consents, granted } = candidate;
  if (hasMajority(core, candidate)) return true;
  return consents.size > 0 && replicas(core).every(({ id }) => granted.has(id) || consents.has(id));
}

function hasMajority(core: Core, candidate: Candidate): boolean {
  const all = voters(core);
  const granted = all.filter((server) => candidate.granted.has(server.id));
  return granted.length >= majority(all.length);
}

/** The standbys have a say only in an election that may depend on a consent (see admission.ts). */
function electorate(core: Core, { consents }: Candidate): readonly Server[] {
  return core.admission !== undefined || consents.size > 0 ? replicas(core) : voters(core);
}

function requestVotes(core: Core, candidate: Candidate): void {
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
    ...(candidate.skipsTerms && { skipsTerms: true }),
  };
  for (const server of electorate(core, candidate)) {
    if (server.id === options.id || candidate.granted.has(server.id)) continue;
    if (message.preVote) outbox.send(server, message);
    else outbox.sendDurably(server, message);
  }
}

/**
 * Handles a vote request (Raft paper, sections 5.2 and 5.4.1). This server responds even if it is
 * not a voter in its own configuration: the entry that promotes it may not have arrived yet, and
 * might never arrive without its vote (Raft dissertation, section 4.1: "servers process incoming
 * RPC requests without consulting their current configurations"). Only the votes of voters count
 * toward a majority.
 */
export function onRequestVote(core: Core, from: Sender, message: RequestVote): void {
  if (core.admission?.isOutdated === false) {
    respond(core, from, message, false);
    return;
  }
  if (!message.disruptLeader && followsLeader(core)) {
    // Do not adopt the candidate's term: a server that is cut off from the leader must not depose
    // it (Raft dissertation, section 4.2.3). The leader's lease also relies on this rejection.
    respond(core, from, message, false);
    return;
  }
  const mayHaveVoted = core.termCheck !== undefined && message.skipsTerms !== true;
  if (message.preVote) {
    // The rejection makes the candidate try again from the drawn term.
    if (mayHaveVoted && message.term > currentTerm(core) && isUpToDate(core, message))
      becomeFollower(core, drawTerm(core, message.term), undefined);
    const granted = message.term >= currentTerm(core) && isUpToDate(core, message);
    respond(core, from, message, granted);
    if (granted) yieldToCandidate(core, message);
    else if (!isUpToDate(core, message)) expediteElection(core);
    return;
  }
  if (message.term > currentTerm(core)) {
    if (message.skipsTerms) noteDrawnTerm(core, from);
    becomeFollower(core, message.term, undefined);
  }
  const { term, votedFor } = core.vote;
  const granted =
    !mayHaveVoted &&
    message.term === term &&
    core.state.kind === 'follower' &&
    (votedFor === undefined || votedFor === message.candidate) &&
    isUpToDate(core, message);
  if (granted) {
    if (votedFor === undefined) setVote(core, { term, votedFor: message.candidate });
    restartTimer(core);
  }
  respond(core, from, message, granted);
}

/**
 * Prevents a split vote when two servers request pre-votes from each other. Otherwise both would
 * succeed, start the same term, and vote for themselves. The server with the shorter log (or, if
 * the logs are equal, the higher id) therefore reverts to follower briefly and lets its rival go
 * first. A server yields only once, because the rival may never win, for example if it can send
 * requests but cannot receive the responses.
 */
function yieldToCandidate(core: Core, other: RequestVote): void {
  const { log, options } = core;
  if (core.state.kind !== 'preCandidate' || core.hasYielded) return;
  const level = other.lastIndex === log.lastIndex && other.lastTerm === log.lastTerm;
  if (level && other.candidate > options.id) return;
  core.hasYielded = true;
  const delayMs = (2 + randomFraction(core)) * core.timing.heartbeatMs;
  core.state = {
    kind: 'follower',
    leader: undefined,
    suspected: false,
    heardAt: never,
    promiseMs: options.electionTimeoutMs,
    leaderLeasePromiseMs: options.electionTimeoutMs,
    jitter: randomFraction(core),
    postponed: false,
    electionAt: after(core.now, delayMs),
  };
}

/**
 * Moves this server's election forward when the leader is gone and a server with an outdated log
 * has requested a pre-vote. Voters normally take turns to start an election (see `suspectLeader`),
 * but the requester cannot win our vote, so there is no point in waiting for it. This is common
 * under load, because a follower that receives its entries in delayed batches always has an
 * outdated log (see batching.ts).
 */
function expediteElection(core: Core): void {
  const { state, timing } = core;
  if (state.kind !== 'follower' || followsLeader(core)) return;
  // Start the election early not only if the connection from the leader broke (`suspected`), but
  // also if the leader has merely gone silent. Election timeouts adapt to observed delays, so this
  // server's may have grown much longer than that of the server requesting the pre-vote.
  const isSilent = timing.isQuick && state.leader !== undefined;
  if (!state.suspected && !isSilent) return;
  // Add jitter, because several servers may have received the same request.
  const soon = after(core.now, (randomFraction(core) * timing.heartbeatMs) / 8);
  if (soon < state.electionAt) state.electionAt = soon;
}

/**
 * Returns whether this server is the leader, or has heard from the leader so recently that it must
 * not vote for another candidate.
 */
function followsLeader(core: Core): boolean {
  const { state } = core;
  if (state.kind === 'leader') return true;
  if (state.kind !== 'follower') return false;
  return core.now < after(state.heardAt, state.promiseMs) || core.now < core.formerPromiseUntil;
}

/**
 * Returns whether the candidate's log is at least as up-to-date as this server's. "If the logs have
 * last entries with different terms, then the log with the later term is more up-to-date. If the
 * logs end with the same term, then whichever log is longer is more up-to-date" (Raft paper,
 * section 5.4.1).
 */
function isUpToDate(core: Core, candidate: { lastIndex: Index; lastTerm: Term }): boolean {
  const { lastIndex, lastTerm } = core.log;
  if (candidate.lastTerm < (core.options.minLastTerm ?? 0)) return false;
  if (candidate.lastTerm !== lastTerm) return candidate.lastTerm > lastTerm;
  return candidate.lastIndex >= lastIndex;
}

/**
 * Responds to a vote request. A pre-vote response carries the request's term or the current term,
 * whichever is higher.
 */
function respond(core: Core, to: Sender, request: RequestVote, granted: boolean): void {
  const own = currentTerm(core);
  const term = request.preVote && request.term > own ? request.term : own;
  const { preVote } = request;
  const denial = core.state.kind === 'leader' ? 0 : request.inquiry;
  const result = { kind: 'requestVoteResult', term, granted, preVote, denial } as const;
  const { admission } = core;
  if (admission === undefined || !granted) core.outbox.sendDurably(to, result);
  else if (request.inquiry !== 0) core.outbox.sendDurably(to, { ...result, granted: false });
  else core.outbox.sendDurably(to, { ...result, granted: false, consent: admission.nonce });
}

/** Counts a vote, unless it is for another term or comes from outside the electorate. */
export function onRequestVoteResult(core: Core, from: Sender, message: RequestVoteResult): void {
  const { state } = core;
  const own = currentTerm(core);
  // A pre-vote request carries this server's term plus one, and a rejection echoes that term. A
  // rejection therefore proves that a newer term exists only if its term exceeds `own + 1`.
  const newer = message.preVote && !message.granted ? own + 1 : own;
  if (message.term > newer && !(message.preVote && message.granted)) {
    becomeFollower(core, message.term, undefined);
    // The voter may have skipped terms for this election, which should not wait for a timeout.
    if (state.kind === 'preCandidate' && core.options.maxTermSkip > 0) startPreVote(core);
    return;
  }
  onDenial(core, from, message);
  if (state.kind !== 'preCandidate' && state.kind !== 'candidate') return;
  if (message.term !== state.term || message.preVote !== (state.kind === 'preCandidate')) return;
  if (!electorate(core, state).some((server) => server.id === from.id)) return;
  if (!message.granted && message.consent === undefined) {
    // A transfer has no pre-vote, so only this rejection shows that a voter may need a drawn term.
    const mayHelp = state.disruptLeader && !state.skipsTerms && core.options.maxTermSkip > 0;
    if (mayHelp) startElection(core, true, true);
    return;
  }
  if (message.consent === undefined) state.granted.add(from.id);
  else state.consents.set(from.id, message.consent);
  if (state.kind === 'preCandidate' && hasSupport(core, state)) startElection(core, false);
}

/**
 * Handles a leadership transfer to this server by starting an election immediately (Raft
 * dissertation, section 3.10). The pre-vote is skipped, because voters that still hear from the
 * leader would reject it.
 *
 * The message is ignored in these cases:
 * - This server's log does not end at the same entry as the leader's. The last entries need not be
 *   durable yet, because the vote requests are only sent after they have been written.
 * - The message may have been delayed, in which case the leader may have aborted the transfer.
 * - This server awaits admission (see admission.ts).
 * - This server is a witness, which serves no clients. Only C dqlite and older dqlited releases try
 *   to transfer leadership to one.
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
  if (!hasFreshContact(core) || core.admission !== undefined) return;
  startElection(core, true);
}
