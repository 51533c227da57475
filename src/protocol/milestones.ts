/** How far a data directory had come at some moment, and where its server was running. */
export interface Milestone {
  readonly address: string;
  /** How many times a server has entered the cluster from this directory. */
  readonly starts: number;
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
  const left = arrival.departures?.findLast(({ address }) => address === seen.address);
  return seen.address !== arrival.address && isBefore(left ?? arrival, seen);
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
