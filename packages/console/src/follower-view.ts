import { ask, type ClusterOverview, type Status } from './api.ts';

/** The server asks all others for each answer. */
const EVERY_MS = 3000;
/** A member that hangs delays the overview for seconds. The page then keeps showing the previous one. */
const WAIT_MS = 300;

let last: { readonly at: number; readonly overview: ClusterOverview } | undefined;
let asking: Promise<void> | undefined;

/** The conditions of all members, from the last overview. */
export function knownConditions(): NonNullable<ClusterOverview['conditions']> {
  return last?.overview.conditions ?? [];
}

/** Callers share the question that is under way. */
function refresh({ leader }: Status): Promise<void> {
  const isRecent = last !== undefined && performance.now() - last.at <= EVERY_MS;
  if (isRecent && last?.overview.leader?.id === leader?.id) return Promise.resolve();
  asking ??= ask<ClusterOverview>('/api/overview')
    .then((overview) => {
      last = { at: performance.now(), overview };
    })
    .finally(() => {
      asking = undefined;
    });
  return asking;
}

/**
 * A server that follows does not know how far the others are. It asks them, so that its console shows the same as that of the
 * leader. @throws RequestFailed
 */
export async function completed(status: Status): Promise<Status> {
  const refreshed = refresh(status);
  if (last === undefined) await refreshed;
  else await Promise.race([refreshed, new Promise((resolve) => setTimeout(resolve, WAIT_MS))]);
  if (last === undefined) return status;
  const { members, survives } = last.overview;
  const servers = status.servers.map((server) => {
    const member = members.find(({ id }) => id === server.id);
    if (member === undefined) return server;
    const { answers, lag, problem } = member;
    // The leader knows the rest better, but a member that hangs still looks connected to it.
    if (status.state === 'leader')
      return answers ? server : { ...server, problem: 'does not answer' };
    return {
      ...server,
      // Followers are not connected with each other.
      connected: server.connected === undefined ? undefined : answers,
      matchIndex: lag === undefined ? undefined : status.lastIndex - lag,
      problem: answers ? problem : 'does not answer',
    };
  });
  if (status.state === 'leader') return { ...status, servers };
  // The leader does not talk to spares, so a spare knows it only from the other members.
  const leader = status.role === 'spare' ? last.overview.leader : status.leader;
  return { ...status, leader, servers, toleratedFailures: survives };
}
