import type { Clock } from '../../base/clock.ts';
import { Failure, UsageError } from '../../base/errors.ts';
import type { Index } from '../../base/ids.ts';
import { unknownKey } from '../../protocol/backup.ts';
import { importScratchOf } from '../../protocol/internal-files.ts';
import type { Tenure } from '../format/erasure.ts';
import { numberOf } from '../format/names.ts';
import { Unreadable } from '../format/packing.ts';
import type { Timeline } from '../format/timeline.ts';
import { spansOf } from '../restore/periods.ts';
import { type Boundary, TimelineScan } from '../restore/timeline-scan.ts';

/** A tenure, as found in an archive. */
export interface FoundTenure {
  readonly timeline: Timeline;
  readonly tenure: Tenure;
  readonly isErased: boolean;
}

/** One of the databases that a name has had. */
export interface ArchivedDatabase {
  /** Decoded as Latin-1. */
  readonly name: string;
  /** One for each timeline that has it, oldest first. */
  readonly tenures: FoundTenure[];
  /** The databases in which its imports were prepared. */
  readonly scratches: FoundTenure[];
}

/** Returns true if the newest state of the archive has this tenure. */
export function isLive({ tenure, timeline }: FoundTenure, newest: Timeline | undefined): boolean {
  return timeline.name === newest?.name && tenure.untilMs === undefined;
}

/**
 * Finds every database that has had one of these names, including those that are erased already. A
 * name that exists on both sides of a hole in the archive is taken to have kept its database.
 * @throws UsageError if a key is missing
 */
export async function findDatabases(
  timelines: readonly Timeline[],
  names: readonly string[],
  clock: Clock,
): Promise<ArchivedDatabase[]> {
  const databases: ArchivedDatabase[] = [];
  const owners = new Map<FoundTenure, ArchivedDatabase>();
  /** By name, the imports that no database has followed yet. */
  const strays = new Map(names.map((name): [string, FoundTenure[]] => [name, []]));
  let previous = new Map<string, FoundTenure[]>();
  for (const timeline of timelines) {
    const found = await tenuresIn(timeline, [...names, ...names.map(importScratchOf)], clock);
    for (const name of names) {
      const own = found.get(name) ?? [];
      for (const one of own) {
        const earlier = previous.get(name)?.find(({ tenure }) => continues(one.tenure, tenure));
        const database = (earlier && owners.get(earlier)) ?? { name, tenures: [], scratches: [] };
        if (earlier === undefined) {
          databases.push(database);
          database.scratches.push(...(strays.get(name)?.splice(0) ?? []));
        }
        database.tenures.push(one);
        owners.set(one, database);
      }
      for (const scratch of found.get(importScratchOf(name)) ?? []) {
        // An import precedes the database that it creates.
        const target = own.find(({ tenure }) => scratch.tenure.seen < tenure.until);
        (target ? owners.get(target)?.scratches : strays.get(name))?.push(scratch);
      }
    }
    previous = found;
  }
  for (const [name, unfinished] of strays) {
    // An import that failed has left its data in the archive all the same.
    const last = databases.findLast((one) => one.name === name);
    if (last !== undefined) last.scratches.push(...unfinished);
    else if (unfinished.length > 0 && !unfinished.some((one) => isLive(one, timelines.at(-1))))
      databases.push({ name, tenures: unfinished, scratches: [] });
  }
  return databases;
}

/** Returns true if a tenure and one of the previous timeline belong to the same database. */
function continues(later: Tenure, earlier: Tenure): boolean {
  if (later.isCreated && earlier.isCreated)
    return later.seen === earlier.seen && later.seenMs === earlier.seenMs;
  if (later.isCreated) return earlier.from <= later.seen && later.seen <= earlier.seen;
  const outlasts = earlier.untilMs === undefined && later.from === 0;
  return earlier.from <= later.seen && (later.seen < earlier.until || outlasts);
}

async function tenuresIn(
  timeline: Timeline,
  names: readonly string[],
  clock: Clock,
): Promise<Map<string, FoundTenure[]>> {
  if ((await timeline.keyInUse()) === unknownKey) {
    throw new UsageError(
      `nothing was erased, because timeline ${numberOf(timeline.name)} needs a key that is not in --backup-key-file`,
    );
  }
  const filter = await timeline.currentFilter();
  const found = new Map(names.map((name): [string, Tenure[]] => [name, []]));
  const onBoundary = (name: string, { index, kind, timeMs }: Boundary): void => {
    const tenures = found.get(name);
    if (tenures === undefined) return;
    if (kind === 'dropped') {
      tenures.push({ ...(tenures.pop() as Tenure), until: index, untilMs: timeMs });
      return;
    }
    const ends = [...tenures, ...filter.of(name)].filter(({ until }) => until < index);
    const from = Math.max(0, ...ends.map(({ until }) => until + 1)) as Index;
    const isCreated = scan.holes.length === 0;
    tenures.push({ name, from, seen: index, seenMs: timeMs, isCreated, until: index });
  };
  const extent = { index: 0 as Index, completeMs: 0 };
  const start = { index: 0 as Index, names: [] };
  const scan: TimelineScan = new TimelineScan(
    { timeline, extent },
    start,
    { onBoundary, onFailure },
    clock,
  );
  // An object that is merely out of reach may hide a drop, so it must not pass for a hole.
  async function onFailure(error: Error): Promise<void> {
    if (error instanceof Unreadable || !(await timeline.isDamage(error)))
      throw new Failure(`nothing was erased: ${error.message}`);
  }
  await scan.readToEnd();
  const until = (Math.max(scan.index, (await spansOf(timeline)).at(-1)?.last ?? 0) + 1) as Index;
  const all = (name: string): FoundTenure[] =>
    [
      ...filter.of(name).map((tenure) => ({ timeline, tenure, isErased: true })),
      ...(found.get(name) ?? [])
        .map((tenure) => (tenure.untilMs === undefined ? { ...tenure, until } : tenure))
        .map((tenure) => ({ timeline, tenure, isErased: false })),
    ].sort((a, b) => a.tenure.until - b.tenure.until);
  return new Map(names.map((name) => [name, all(name)]));
}
