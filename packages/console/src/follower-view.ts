import { type ClusterOverview, getJson, type Status } from './api.ts';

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

let last: { readonly at: number; readonly overview: ClusterOverview } | undefined;
let asking: Promise<void> | undefined;

/**
 * Returns the conditions (problems that need an operator's attention) of all members, as of the
 * last cluster overview that was fetched.
 */
export function knownConditions(): NonNullable<ClusterOverview['conditions']> {
  return last?.overview.conditions ?? [];
}

/** Returns what limits the cluster's speed, as of the last cluster overview that was fetched. */
export function knownBottlenecks(): NonNullable<ClusterOverview['bottlenecks']> {
  return last?.overview.bottlenecks ?? [];
}

/**
 * Fetches a new overview if the cached one is stale. Concurrent callers share the request in
 * flight.
 */
function refresh({ leader }: Status): Promise<void> {
  const isRecent = last !== undefined && performance.now() - last.at <= everyMs;
  if (isRecent && last?.overview.leader?.id === leader?.id) return Promise.resolve();
  asking ??= getJson<ClusterOverview>('/api/overview')
    .then((overview) => {
      last = { at: performance.now(), overview };
    })
    .finally(() => {
      asking = undefined;
    });
  return asking;
}

/**
 * Completes a status with data from the cluster overview. A follower does not know the other
 * members' progress, so without this its console would show less than the leader's.
 * @throws RequestFailed
 */
export async function withClusterView(status: Status): Promise<Status> {
  const refreshed = refresh(status);
  if (last === undefined) await refreshed;
  else await Promise.race([refreshed, new Promise((resolve) => setTimeout(resolve, waitMs))]);
  if (last === undefined) return status;
  const { members, survives } = last.overview;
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
  if (status.state === 'leader') return { ...status, servers };
  // The leader does not contact spares (members that neither vote nor replicate the log). If this
  // server is a spare, take the leader's identity from the cluster overview instead.
  const leader = status.role === 'spare' ? last.overview.leader : status.leader;
  return { ...status, leader, servers, toleratedFailures: survives };
}
