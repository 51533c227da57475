import { type ClusterOverview, getJson, type Status } from './api.ts';

/** One account of the cluster, in which every part is derived from the same overview. */
export interface ClusterView {
  readonly status: Status;
  /** The problems of all members that need an operator's attention. */
  readonly conditions: NonNullable<ClusterOverview['conditions']>;
  /** What limits the cluster's speed. */
  readonly bottlenecks: NonNullable<ClusterOverview['bottlenecks']>;
  /** Whether the leader has changed since the overview, which then says nothing about the quorum. */
  readonly isSettling: boolean;
}

interface Fetched {
  readonly at: number;
  /** The leader that this server knew when the overview was requested. */
  readonly leaderId: number | string | undefined;
  readonly overview: ClusterOverview;
}

/**
 * How often to fetch the cluster overview (`/api/overview`). Each request makes the server query
 * all other members.
 */
const everyMs = 3000;
/**
 * How long to wait for a new overview before showing the previous one. A hung member can delay the
 * overview for seconds.
 */
const waitMs = 300;
const quorumConditions = ['no_leader', 'no_spare_voter'];

let last: Fetched | undefined;
let asking: Promise<Fetched> | undefined;

/**
 * Completes a status with the cluster overview. A follower does not know the other members'
 * progress, and a leader takes a hung member for a connected one.
 * @throws RequestFailed
 */
export async function clusterViewOf(own: Status): Promise<ClusterView> {
  const { leaderId, overview } = await recentOverview(own);
  const { bottlenecks = [], conditions } = overview;
  const isSettling = leaderId !== own.leader?.id;
  return {
    status: completed(own, overview),
    conditions: conditions.filter(({ name }) => !(isSettling && quorumConditions.includes(name))),
    bottlenecks,
    isSettling,
  };
}

/** Fetches a new overview if the cached one is stale. Callers share the request in flight. */
async function recentOverview({ leader }: Status): Promise<Fetched> {
  const known = last;
  if (known && performance.now() - known.at <= everyMs && known.leaderId === leader?.id)
    return known;
  asking ??= getJson<ClusterOverview>('/api/overview')
    .then((overview) => {
      last = { at: performance.now(), leaderId: leader?.id, overview };
      return last;
    })
    .finally(() => {
      asking = undefined;
    });
  if (known === undefined) return asking;
  return Promise.race([asking, new Promise<Fetched>((use) => setTimeout(use, waitMs, known))]);
}

function completed(status: Status, overview: ClusterOverview): Status {
  const { members, survives } = overview;
  const servers = status.servers.map((server) => {
    const member = members.find(({ id }) => id === server.id);
    if (member === undefined) return server;
    const { answers, lag, problem } = member;
    // If the console's server is the leader, keep its own view of each member, which is more
    // accurate than the cluster overview. The exception is a hung member: it still looks connected
    // to the leader, and only the overview shows that it is not responding.
    if (status.state === 'leader')
      return answers ? server : { ...server, problem: 'not responding' };
    return {
      ...server,
      // Followers don't connect to each other, so use the overview to tell whether a member is
      // reachable.
      connected: server.connected === undefined ? undefined : answers,
      matchIndex: lag === undefined ? undefined : status.lastIndex - lag,
      problem: answers ? problem : 'not responding',
    };
  });
  // The leader's own count can be lower, because it notices a closed connection at once.
  const toleratedFailures = survives && Math.min(survives, status.toleratedFailures ?? survives);
  // The leader does not contact spares (members that neither vote nor replicate the log). If this
  // server is a spare, take the leader's identity from the cluster overview instead.
  const leader = status.role === 'spare' ? overview.leader : status.leader;
  return { ...status, leader, servers, toleratedFailures };
}
