import { ask, type ClusterOverview, type Status } from './api.ts';

/** The server asks all others for each answer. */
const EVERY_MS = 3000;

let last: { readonly at: number; readonly overview: ClusterOverview } | undefined;
let asking: Promise<void> | undefined;

/** The conditions of all members, from the last overview. */
export function knownConditions(): NonNullable<ClusterOverview['conditions']> {
  return last?.overview.conditions ?? [];
}

/** Callers share the question that is under way. */
function refresh(): Promise<void> {
  if (last !== undefined && performance.now() - last.at <= EVERY_MS) return Promise.resolve();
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
  // The leader needs only the conditions, and does not keep its page waiting for a hung member.
  if (status.state === 'leader' && last !== undefined) refresh().catch(() => {});
  else await refresh();
  if (status.state === 'leader' || last === undefined) return status;
  const { members, survives } = last.overview;
  const servers = status.servers.map((server) => {
    const member = members.find(({ id }) => id === server.id);
    if (member === undefined) return server;
    const { answers, lag, problem } = member;
    return {
      ...server,
      // Followers are not connected with each other.
      connected: server.connected === undefined ? undefined : answers,
      matchIndex: lag === undefined ? undefined : status.lastIndex - lag,
      problem: answers ? problem : 'does not answer',
    };
  });
  return { ...status, servers, toleratedFailures: survives };
}
