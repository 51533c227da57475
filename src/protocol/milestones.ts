import type { EntryName } from './log.ts';

/** How far a member's data directory is known to have come. */
export interface Milestone {
  readonly address: string;
  /** The number of the member's latest start. */
  readonly starts: number;
  /** Tells that start from the start of a copy with the same number. Release 0.6.0 omits this. */
  readonly run?: number | undefined;
  /** The log was durable and committed up to this entry. */
  readonly index: number;
}

/** The latest known milestone of each member, by decimal id. */
export type Milestones = { readonly [id: string]: Milestone };

/** A data directory's own record of one start. */
export interface Start extends Pick<Milestone, 'starts' | 'run'> {
  /**
   * The last entry in the log at that time. Absent if the directory makes no claim about its past,
   * for example because it has admitted to being outdated.
   */
  readonly index?: number | undefined;
}

/** What a server tells the other members about itself and about them. */
export interface Memory {
  /** The latest starts of its own directory, oldest first. */
  readonly lineage?: readonly Start[] | undefined;
  readonly milestones?: Milestones | undefined;
  /** The latest entry that its present leader has committed in its own term, if there is one. */
  readonly committed?: EntryName | undefined;
}

/** The facts by which a member judges the moves of the others. */
export interface MoveRules extends Memory {
  /** Whether the server's data directory is pinned to its present address (--moves manual). */
  readonly isPinned?: boolean | undefined;
}

/** A server that claims a member's id at a new address. */
interface Mover extends MoveRules {
  readonly id: bigint;
  readonly address: string;
}

/**
 * Returns whether a data directory lacks something that a member has seen its id do: either the
 * start itself, or entries that were stored during that start. The address plays no part.
 */
export function isOutdated(lineage: Memory['lineage'], seen: Milestone | undefined): boolean {
  if (lineage === undefined || seen === undefined) return false;
  const same = lineage.find(({ starts }) => starts === seen.starts);
  const next = lineage.find(({ starts }) => starts > seen.starts);
  if (same === undefined && next !== lineage[0]) return true;
  // A leader of release 0.6.0 may have credited entries to the wrong start.
  if (seen.run === undefined) return false;
  if (same !== undefined && seen.run !== (same.run ?? seen.run)) return true;
  return seen.index > (next?.index ?? seen.index);
}

/**
 * Returns a member's reason to refuse a move, if it has one. An outdated directory may move once it
 * awaits admission, because its lineage then begins anew.
 */
export function moveRefusal({ isPinned, milestones }: MoveRules, mover: Mover): string | undefined {
  const seen = milestones?.[String(mover.id)];
  if (isOutdated(mover.lineage, seen)) {
    return `its data at ${seen?.address} is newer, so ${mover.address} runs on an outdated copy: stop it. Writes that the copy lacks are in the original's data directory, which \`dqlited doctor DIR --salvage OUT\` exports`;
  }
  // Only an operator's confirmation pins a directory to a new address.
  if (!isPinned || mover.isPinned) return undefined;
  return `its move is not confirmed: unless it is a copy, restart it with --moves manual --confirm-move ${mover.address}, or give --moves auto to all servers`;
}

/** Returns the latest milestone for each id. */
export function mergeMilestones(...sources: readonly (Milestones | undefined)[]): Milestones {
  const merged = new Map<string, Milestone>();
  for (const [id, milestone] of sources.flatMap((source) => Object.entries(source ?? {}))) {
    const known = merged.get(id) ?? milestone;
    const isLater = (milestone.starts - known.starts || milestone.index - known.index) > 0;
    merged.set(id, isLater ? milestone : known);
  }
  return Object.fromEntries(merged);
}
