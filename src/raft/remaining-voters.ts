import { after, type Core, findServer, type Leader, type PendingChange, voters } from './core.ts';
import type { Change } from './events.ts';
import { majority } from './quorum.ts';
import type { Server } from './types.ts';

/**
 * Whether the voters that would remain after a membership change could form a quorum and commit
 * entries. `unclear` means that too few have responded so far, but others still may.
 */
export type Remaining =
  | { readonly verdict: 'enough' | 'unclear' }
  | { readonly verdict: 'tooFew'; readonly detail: string };

/**
 * Checks that a quorum of the remaining voters is ready before a voter is removed or demoted. A
 * voter is ready if it has responded since the change was requested and has durably stored every
 * entry that existed at that time. The leader waits up to one election timeout for responses.
 * Changes with `force` skip the check.
 */
export function remainingVoters(core: Core, leader: Leader, pending: PendingChange): Remaining {
  const { change } = pending;
  if (!takesVote(core, change)) return { verdict: 'enough' };
  const all = voters(core).filter(({ id }) => id !== change.id);
  const needed = majority(all.length);
  const missing = all.filter((server) => !isReady(core, leader, pending, server));
  const ready = all.length - missing.length;
  if (ready >= needed) return { verdict: 'enough' };
  if (missing.some((server) => mayRespond(core, leader, pending, server))) {
    return { verdict: 'unclear' };
  }
  const counted = `only ${ready} of the ${all.length} remaining voters ${ready === 1 ? 'is' : 'are'} ready and ${needed} are needed`;
  return { verdict: 'tooFew', detail: `${counted}; ${advice(leader, pending, missing)}` };
}

/** The change must be valid, so it neither adds nor promotes a server that is already a voter. */
function takesVote(core: Core, change: Change): boolean {
  if (change.kind === 'move') return false;
  if ('force' in change && change.force) return false;
  return findServer(core, change.id)?.role === 'voter';
}

function isReady(core: Core, leader: Leader, pending: PendingChange, { id }: Server): boolean {
  if (id === core.options.id) return true;
  const progress = leader.progress.get(id);
  if (progress === undefined || progress.refusesAcknowledged || progress.awaitsAdmission)
    return false;
  return responded(leader, pending, id) && progress.match >= pending.askedIndex;
}

function responded(leader: Leader, pending: PendingChange, id: Server['id']): boolean {
  const progress = leader.progress.get(id);
  return progress !== undefined && progress.heardAt >= pending.askedAt;
}

function mayRespond(core: Core, leader: Leader, pending: PendingChange, { id }: Server): boolean {
  const { electionTimeoutMs } = core.options;
  const heardAt = leader.progress.get(id)?.heardAt ?? pending.askedAt;
  const silent = core.now >= after(heardAt, electionTimeoutMs);
  return !silent && core.now < after(pending.askedAt, electionTimeoutMs);
}

/**
 * Suggests what the operator should do first: start the servers that are down, or let the others
 * catch up.
 */
function advice(leader: Leader, pending: PendingChange, missing: readonly Server[]): string {
  const down = missing.filter(({ id }) => !responded(leader, pending, id));
  if (down.length > 0) return `start ${named(down)} first`;
  return `let ${named(missing)} catch up first`;
}

/** Formats servers as `server 2 at HOST:PORT`. */
function named(servers: readonly Server[]): string {
  const names = servers.map(({ id, address }) => `${id} at ${address}`);
  return `server${names.length === 1 ? '' : 's'} ${names.join(' and ')}`;
}
