import { setTimeout as pause } from 'node:timers/promises';
import { Failure } from '../base/errors.ts';
import { cannotCompact, type MemberCompaction } from '../protocol/compaction.ts';
import type { Request } from '../protocol/requests.ts';
import type { Response, ResponseOf } from '../protocol/responses.ts';
import { ClientError } from '../wire/client-error.ts';
import { isUnknownRequest } from '../wire/queries/cluster.ts';
import type { Dial } from '../wire/socket.ts';
import { LeaderAccess } from './leader-access.ts';

const pollMs = 200;
/** A round takes a few seconds at most, so a leader that takes longer has probably been replaced. */
const roundTimeoutMs = 10_000;
/** The failures of a round after which another leader may succeed. */
const passingCodes: readonly string[] = [
  'notLeader',
  'leadershipLost',
  'connection',
  'timeout',
  'aborted',
  'noLeader',
  'busy',
];

/** Has every member take one step, and returns their progress. Returns a problem if no leader responds. */
export type CompactionRound = () => Promise<readonly MemberCompaction[] | string>;

/**
 * Returns the rounds of a compaction that covers every write acknowledged before this call. The
 * leader keeps no state about it, so each round can go through another leader.
 * @param timeoutMs how long to look for the first leader
 */
export async function compactionRounds(
  servers: readonly string[],
  dial: Dial,
  timeoutMs: number,
): Promise<CompactionRound> {
  const first = new LeaderAccess(servers, dial, AbortSignal.timeout(timeoutMs));
  const { index } = await first.withRetries(() =>
    askLeader(first, { kind: 'newestEntry', after: 0 }, 'entry'),
  );
  const request = { kind: 'compact', format: 0n, index, member: 0n, cluster: '' } as const;
  return async () => {
    const access = new LeaderAccess(servers, dial, AbortSignal.timeout(roundTimeoutMs));
    try {
      return JSON.parse((await askLeader(access, request, 'report')).report);
    } catch (error) {
      if (error instanceof ClientError && passingCodes.includes(error.code)) return error.message;
      throw error;
    }
  };
}

function askLeader<K extends Response['kind']>(
  access: LeaderAccess,
  request: Request,
  kind: K,
): Promise<ResponseOf<K>> {
  return access.withConnection((leader) =>
    leader.ask(request, kind, access.signal).catch((error: unknown) => {
      if (!isUnknownRequest(error)) throw error;
      throw new Failure(`the leader, ${leader.address}, did not finish: ${cannotCompact}`);
    }),
  );
}

/**
 * Repeats rounds until every member has finished, or no member has made progress for `timeoutMs`.
 * Returns the last state of each server that was a member in any round.
 *
 * A member counts as done only if it said so in the last round. If all did, one more round has to
 * confirm that, because a member without data may have been sent some by one that finished later.
 * @param onRound called with the members' states after each round
 */
export async function compactCluster(
  round: CompactionRound,
  timeoutMs: number,
  onRound: (members: readonly MemberCompaction[]) => void = () => {},
): Promise<MemberCompaction[]> {
  const members = new Map<string, MemberCompaction>();
  let progressAt = performance.now();
  let wasComplete = false;
  for (;;) {
    const found = await round();
    const current = typeof found === 'string' ? [] : found;
    for (const [id, last] of members) {
      if (current.some((one) => one.id === id) || last.state === 'refused') continue;
      if (typeof found === 'string')
        members.set(id, {
          ...last,
          state: 'waiting',
          problem: `no leader can reach it (${found})`,
        });
      else if (last.state !== 'done')
        members.set(id, { ...last, state: 'refused', problem: 'it was removed from the cluster' });
    }
    for (const member of current) members.set(member.id, member);
    const all = [...members.values()];
    onRound(all);
    const isComplete =
      current.length > 0 && all.every(({ state }) => state === 'done' || state === 'refused');
    if (isComplete && wasComplete) return all;
    wasComplete = isComplete;
    if (isComplete || all.some(({ state }) => state === 'working')) progressAt = performance.now();
    else if (performance.now() - progressAt > timeoutMs) {
      if (all.length > 0) return all;
      throw new Failure(`no member has finished: ${found}`);
    }
    if (!isComplete) await pause(pollMs);
  }
}
