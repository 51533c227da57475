import type { Random } from '../base/random.ts';
import {
  after,
  type Core,
  currentTerm,
  formerServers,
  type Inquiry,
  isSoleVoter,
  never,
  randomFraction,
  servers,
  voters,
} from './core.ts';
import type { Sender } from './events.ts';
import type { RequestVoteResult } from './messages.ts';
import type { RaftOptions } from './options.ts';
import type { Instant, Server, Term } from './types.ts';

/*
 * A restarted server does not remember which leader it last heard from. That leader may hold a
 * lease that relies on this server not voting for anyone else, so the server must withhold its vote
 * for one election timeout. If all servers restarted, the cluster would be leaderless for that
 * long.
 *
 * To avoid the delay, the server asks every voter whether it is the leader. If they all say no,
 * there can be no lease.
 *
 * A sole voter asks its standbys too. It needs nobody's vote, so it would otherwise lead before they
 * could tell it that its data directory is outdated. That news precedes their responses.
 */

/** The longest time for which an absent standby delays the election of a sole voter. */
const maxStandbyWaitMs = 3000;

export function newInquiry(
  now: Instant,
  { inquiryMs }: RaftOptions,
  random: Random,
): Inquiry | undefined {
  if (inquiryMs === Number.POSITIVE_INFINITY) return undefined;
  return { number: random.int(1, 2 ** 31 - 1), denied: new Set(), askAt: now };
}

/**
 * Polls the voters after a restart to find out whether one of them is the leader. Only those that
 * have not yet said no are asked. The question is sent as a pre-vote request, which does not change
 * their state.
 */
export function tickInquiry(core: Core): void {
  const { inquiry, log, options, outbox, state } = core;
  if (inquiry === undefined || state.kind !== 'follower' || core.now < inquiry.askAt) return;
  if (core.now >= after(state.heardAt, state.promiseMs) && core.now >= core.formerPromiseUntil) {
    core.inquiry = undefined;
    return;
  }
  inquiry.askAt = after(core.now, options.inquiryMs);
  for (const server of polled(core)) {
    if (inquiry.denied.has(server.id)) continue;
    outbox.send(server, {
      kind: 'requestVote',
      term: (currentTerm(core) + 1) as Term,
      candidate: options.id,
      lastIndex: log.lastIndex,
      lastTerm: log.lastTerm,
      disruptLeader: false,
      preVote: true,
      inquiry: inquiry.number,
      ...(core.termCheck && { skipsTerms: true }),
    });
  }
}

/**
 * Handles a response to this server's startup poll in which the sender says that it is not the
 * leader. Once all possible leaders have said so, no lease can exist, so this server is free to
 * vote and soon starts an election.
 */
export function onDenial(core: Core, from: Sender, message: RequestVoteResult): void {
  const { inquiry, state } = core;
  if (inquiry === undefined || state.kind !== 'follower') return;
  if (message.denial !== inquiry.number) return;
  inquiry.denied.add(from.id);
  if (!polled(core).every(({ id }) => inquiry.denied.has(id))) return;
  core.inquiry = undefined;
  state.heardAt = never;
  core.formerPromiseUntil = never;
  // Add jitter, because all servers reach this point at about the same time. If two still request
  // votes simultaneously, one yields (see `yieldToCandidate` in election.ts).
  state.electionAt = after(core.now, (randomFraction(core) * core.options.heartbeatMs) / 8);
}

/**
 * Called when this server starts up as the sole voter. Returns whether another server may still
 * hold a leader's lease, which is possible if the entry that removed that server may not be
 * committed yet. It is not possible if this server last voted for itself, because it waited for any
 * lease to expire before it did so.
 */
export function mayHaveLeader(core: Core): boolean {
  return core.vote.votedFor !== core.options.id && possibleLeaders(core).length > 0;
}

/** Returns how long a sole voter that has just started waits for its standbys to respond. */
export function standbyWaitMs(core: Core): number {
  if (core.inquiry === undefined || polledStandbys(core).length === 0) return 0;
  return Math.min(core.options.electionTimeoutMs, maxStandbyWaitMs);
}

function polled(core: Core): readonly Server[] {
  const leaders = possibleLeaders(core);
  const isNew = ({ id }: Server): boolean => !leaders.some((server) => server.id === id);
  return [...leaders, ...polledStandbys(core).filter(isNew)];
}

function polledStandbys(core: Core): readonly Server[] {
  return isSoleVoter(core) ? servers(core).filter(({ role }) => role === 'standby') : [];
}

/**
 * Returns the other voters. While a membership change may still be uncommitted, former voters are
 * included, since one of them may be the leader.
 */
function possibleLeaders(core: Core): readonly Server[] {
  const { commitIndex, log, options } = core;
  const former = log.configuration.index > commitIndex ? formerServers(core) : [];
  const all = [...voters(core), ...former.filter(({ role }) => role === 'voter')];
  return all.filter(({ id }, at) => {
    return id !== options.id && all.findIndex((server) => server.id === id) === at;
  });
}
