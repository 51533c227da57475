/** A data directory's progress at some moment, and the address of its server. */
export interface Milestone {
  readonly address: string;
  /** The number of times that a server has entered the cluster from this directory. */
  readonly starts: number;
  /** Set if `starts` may be too low, because the directory's record of it was damaged. */
  readonly hasLostCount?: true;
  /** The log was durable up to this entry. */
  readonly index: number;
}

/** The milestone at which a data directory came to its present address. */
export interface Arrival extends Milestone {
  /** The milestones at which it left its most recent addresses. */
  readonly departures?: readonly Milestone[];
}

/** The latest known milestone of each member, by decimal id. */
export type Milestones = { readonly [id: string]: Milestone };

/** The facts by which a member judges the moves of the others. */
export interface MoveRules {
  /** The milestones that the server knows. Releases up to 0.5.0 omit this. */
  readonly milestones?: Milestones | undefined;
  /** Whether the server's data directory is pinned to its present address (--moves manual). */
  readonly isPinned?: boolean | undefined;
}

/** A server that claims a member's id at a new address. */
interface Mover extends Pick<MoveRules, 'isPinned'> {
  readonly id: bigint;
  readonly address: string;
  readonly arrival?: Arrival | undefined;
}

function isBefore(a: Milestone, b: Milestone): boolean {
  return (a.starts - b.starts || a.index - b.index) < 0;
}

/**
 * Tells a copy from a move. A directory that has moved brings along everything that its server did
 * elsewhere, and a copy lacks what the original did afterwards.
 * @param seen the latest milestone that the members know for its id
 */
export function isOutdated(arrival: Arrival | undefined, seen: Milestone | undefined): boolean {
  if (arrival === undefined || seen === undefined) return false;
  if (seen.address === arrival.address) return false;
  const left = arrival.departures?.findLast(({ address }) => address === seen.address) ?? arrival;
  return left.hasLostCount ? left.index < seen.index : isBefore(left, seen);
}

/** Returns a member's reason to refuse a move, if it has one. */
export function moveRefusal({ isPinned, milestones }: MoveRules, mover: Mover): string | undefined {
  const seen = milestones?.[String(mover.id)];
  if (isOutdated(mover.arrival, seen)) {
    return `its data at ${seen?.address} is newer, so ${mover.address} runs on an outdated copy: stop it. Writes that the copy lacks are in the original's data directory, which \`dqlited doctor DIR --salvage OUT\` exports`;
  }
  // Only an operator's confirmation pins a directory to a new address.
  if (!isPinned || mover.isPinned) return undefined;
  return `its move is not confirmed: unless it is a copy, restart it with --moves manual --confirm-move ${mover.address}`;
}

/** Returns the latest milestone for each id. */
export function mergeMilestones(...sources: readonly (Milestones | undefined)[]): Milestones {
  const merged = new Map<string, Milestone>();
  for (const [id, milestone] of sources.flatMap((source) => Object.entries(source ?? {}))) {
    const known = merged.get(id);
    if (known === undefined || isBefore(known, milestone)) merged.set(id, milestone);
  }
  return Object.fromEntries(merged);
}
