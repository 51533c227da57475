import type { Random } from '../base/random.ts';
import {
  after,
  type Core,
  chance,
  currentTerm,
  formerServers,
  type Inquiry,
  never,
  voters,
} from './core.ts';
import type { Sender } from './events.ts';
import type { RequestVoteResult } from './messages.ts';
import type { RaftOptions } from './options.ts';
import type { Instant, Server, Term } from './types.ts';

/*
 * A server that has started does not know which leader it has heard before. That leader may have a lease, and relies on this server not to
 * vote for another. So this server votes for nobody during one election timeout, and a cluster whose servers all restart would have
 * no leader for so long.
 *
 * To save this time the server asks all voters whether they lead. When all say no, nobody has a lease.
 */

export function newInquiry(
  now: Instant,
  { inquiryMs }: RaftOptions,
  random: Random,
): Inquiry | undefined {
  if (inquiryMs === Number.POSITIVE_INFINITY) return undefined;
  return { number: random.int(1, 2 ** 31 - 1), denied: new Set(), askAt: now };
}

/** Asks the voters that have not answered. A request for a pre-vote changes nothing on them. */
export function tickInquiry(core: Core): void {
  const { inquiry, log, options, outbox, state } = core;
  if (inquiry === undefined || state.kind !== 'follower' || core.now < inquiry.askAt) return;
  if (core.now >= after(state.heardAt, state.promiseMs)) {
    core.inquiry = undefined;
    return;
  }
  inquiry.askAt = after(core.now, options.inquiryMs);
  for (const server of possibleLeaders(core)) {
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
    });
  }
}

/** Notes that a server does not lead. If nobody leads, this server may vote, and starts an election soon. */
export function onDenial(core: Core, from: Sender, message: RequestVoteResult): void {
  const { inquiry, state } = core;
  if (inquiry === undefined || state.kind !== 'follower') return;
  if (message.denial !== inquiry.number) return;
  inquiry.denied.add(from.id);
  if (!possibleLeaders(core).every(({ id }) => inquiry.denied.has(id))) return;
  core.inquiry = undefined;
  state.heardAt = never;
  // All servers learn it at almost the same time. When two of them ask for votes at once, one gives way (`giveWay` in election.ts).
  state.electionAt = after(core.now, (chance(core) * core.options.heartbeatMs) / 8);
}

/**
 * Whether another server may still have a lease when this one starts as the only voter. That is a server whose removal may not be committed, and
 * which led the cluster until then. If this server has voted for itself last, it has already waited for the end of that lease.
 */
export function mayHaveLeader(core: Core): boolean {
  return core.vote.votedFor !== core.options.id && possibleLeaders(core).length > 0;
}

/** The other voters. As long as a change of the members may not be committed, a former voter may lead, too. */
function possibleLeaders(core: Core): readonly Server[] {
  const { commitIndex, log, options } = core;
  const former = log.configuration.index > commitIndex ? formerServers(core) : [];
  const all = [...voters(core), ...former.filter(({ role }) => role === 'voter')];
  return all.filter(({ id }, at) => {
    return id !== options.id && all.findIndex((server) => server.id === id) === at;
  });
}
