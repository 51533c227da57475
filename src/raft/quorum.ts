import type { Core, Leader } from './core.ts';
import type { Progress } from './progress.ts';
import type { Configuration, ServerId } from './types.ts';

/** Returns the quorum size for the given number of voters (Raft paper, section 5.2). */
export function majority(voters: number): number {
  return Math.floor(voters / 2) + 1;
}

/**
 * Returns the largest value that a quorum has reached, given one value per voter. For example, if
 * the voters have entries up to 7, 5 and 3, a quorum has the entries up to 5. Returns -Infinity if
 * there are no voters.
 */
export function reachedByMajority(values: readonly number[]): number {
  const needed = majority(values.length);
  let largest = Number.NEGATIVE_INFINITY;
  // This runs on every follower response. Comparing all pairs avoids allocation and is fast for
  // small clusters.
  for (const value of values) {
    let reached = 0;
    for (const other of values) if (other >= value) reached++;
    if (reached >= needed && value > largest) largest = value;
  }
  return largest;
}

/**
 * Returns the largest value that a quorum of voters has reached. `reachedBy` extracts a follower's
 * value. `own` is this server's value, which only counts if it is a voter. `missing` is used for
 * voters that have no `Progress`, or whose admission is not committed yet (see admission.ts).
 */
export function reachedByVoters(
  core: Core,
  leader: Leader,
  reachedBy: (progress: Progress) => number,
  { own, missing }: { readonly own: number; readonly missing: number },
): number {
  // This runs on every follower response, so it uses a plain loop. An array built with `map` would
  // be slower, because V8 has to convert it when the first non-integer is stored.
  const values: number[] = [];
  for (const { id, role } of core.log.configuration.configuration.servers) {
    if (role !== 'voter') continue;
    const progress = leader.progress.get(id);
    if (id === core.options.id) values.push(own);
    else if (progress === undefined || progress.admissionIndex > core.commitIndex)
      values.push(missing);
    else values.push(reachedBy(progress));
  }
  return reachedByMajority(values);
}

/** Returns a server's position among the voters, or undefined unless they have a quorum without it. */
export function positionIfSpared({ servers }: Configuration, id: ServerId): number | undefined {
  const voters = servers.filter(({ role }) => role === 'voter');
  const position = voters.findIndex((voter) => voter.id === id);
  return position >= 0 && majority(voters.length) < voters.length ? position : undefined;
}
