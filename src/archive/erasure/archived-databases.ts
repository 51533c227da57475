import type { Clock } from '../../base/clock.ts';
import { Failure, UsageError } from '../../base/errors.ts';
import type { Index } from '../../base/ids.ts';
import { unknownKey } from '../../protocol/backup.ts';
import { importScratchOf } from '../../protocol/internal-files.ts';
import type { ArchivedLifetime } from '../format/erasure.ts';
import { numberOf } from '../format/names.ts';
import { Unreadable } from '../format/packing.ts';
import type { Timeline } from '../format/timeline.ts';
import { spansOf } from '../restore/periods.ts';
import { type Boundary, type ScanObserver, TimelineScan } from '../restore/timeline-scan.ts';
import { type Creation, findRenames, isRenameOf, mayCopy } from './renames.ts';

/**
 * `unclear`: the archive does not show whether the database was dropped or renamed.
 * `unknown`: only a damaged object could hold it. Its lifetime is empty.
 */
export type State = 'live' | 'dropped' | 'renamed' | 'unclear' | 'unknown' | 'erased';

/** A lifetime, as found in an archive. */
export interface FoundLifetime {
  readonly timeline: Timeline;
  readonly lifetime: ArchivedLifetime;
  state: State;
  /** Set if it may be the renamed copy of a database that the archive cannot restore. */
  isOriginUnclear?: boolean;
}

/** One of the databases that a name has had. */
export interface ArchivedDatabase {
  /** Decoded as Latin-1. */
  readonly name: string;
  /** One for each timeline that has it, oldest first. */
  readonly lifetimes: FoundLifetime[];
  /** The databases in which its imports were prepared. */
  readonly scratches: FoundLifetime[];
}

/**
 * Finds every database that has had one of these names, including those that are erased already, and
 * those that renames link with them.
 * @param others the names to which renames have led so far
 * @throws UsageError if a key is missing
 */
export async function findDatabases(
  timelines: readonly Timeline[],
  names: readonly string[],
  clock: Clock,
  others: readonly string[] = [],
): Promise<ArchivedDatabase[]> {
  const known = new Set([...names, ...others]);
  const all = await databasesNamed(timelines, [...known], clock);
  const named = all.filter(({ name }) => names.includes(name));
  const found = [...named, ...linkedWith(named, all, ['from', 'to'])];
  const missing = found
    .flatMap(({ lifetimes }) => lifetimes.flatMap(({ lifetime }) => lifetime.renames ?? []))
    .flatMap(({ from, to }) => [from, to])
    .filter((name) => !known.has(name));
  if (missing.length === 0) return all.filter((one) => found.includes(one));
  return findDatabases(timelines, names, clock, [...others, ...missing]);
}

/** Follows the renames of some databases, back to their former names or on to their later ones. */
export function linkedWith<T extends ArchivedDatabase>(
  start: readonly T[],
  all: readonly T[],
  ends: readonly ('from' | 'to')[],
): T[] {
  const [reached, linked] = [new Set(start), new Set<T>()];
  for (const { name, lifetimes } of reached) {
    for (const { lifetime, timeline } of lifetimes) {
      for (const rename of lifetime.renames ?? []) {
        if (!ends.some((end) => rename[end] !== name)) continue;
        const isPartner = (one: FoundLifetime): boolean =>
          one.timeline === timeline &&
          one.lifetime.name !== name &&
          isRenameOf(one.lifetime, rename);
        const partner = all.find((one) => one.lifetimes.some(isPartner));
        if (partner !== undefined) for (const set of [reached, linked]) set.add(partner);
      }
    }
  }
  return [...linked];
}

/** A name that exists on both sides of a hole in the archive is taken to have kept its database. */
async function databasesNamed(
  timelines: readonly Timeline[],
  names: readonly string[],
  clock: Clock,
): Promise<ArchivedDatabase[]> {
  const databases: ArchivedDatabase[] = [];
  const owners = new Map<FoundLifetime, ArchivedDatabase>();
  /** By name, the imports that no database has followed yet. */
  const strays = new Map(names.map((name): [string, FoundLifetime[]] => [name, []]));
  const withImports = [...names, ...names.map(importScratchOf)];
  let previous: Findings | undefined;
  let damaged: Timeline | undefined;
  for (const timeline of timelines) {
    const lastState = timeline === timelines.at(-1) ? 'live' : 'unclear';
    const findings = await lifetimesIn(timeline, withImports, lastState, clock);
    const { found, hasDamage } = findings;
    if (hasDamage) damaged = timeline;
    for (const name of names) {
      const own = found.get(name) ?? [];
      for (const one of own) {
        const earlier = previous?.found
          .get(name)
          ?.find(({ lifetime }) => continues(one.lifetime, lifetime));
        const database = (earlier && owners.get(earlier)) ?? { name, lifetimes: [], scratches: [] };
        if (earlier === undefined) {
          databases.push(database);
          database.scratches.push(...(strays.get(name)?.splice(0) ?? []));
        }
        database.lifetimes.push(one);
        owners.set(one, database);
      }
      for (const scratch of found.get(importScratchOf(name)) ?? []) {
        // An import precedes the database that it creates.
        const target = own.find(({ lifetime }) => scratch.lifetime.seen < lifetime.until);
        (target ? owners.get(target)?.scratches : strays.get(name))?.push(scratch);
      }
    }
    previous = findings;
  }
  for (const [name, unfinished] of strays) {
    // An import that failed has left its data in the archive all the same.
    const last = databases.findLast((one) => one.name === name);
    if (last !== undefined) last.scratches.push(...unfinished);
    else if (unfinished.length > 0 && unfinished.every(({ state }) => state !== 'live'))
      databases.push({ name, lifetimes: unfinished, scratches: [] });
  }
  for (const last of previous?.isEndKnown
    ? []
    : databases.flatMap(({ lifetimes }) => lifetimes.slice(-1))) {
    // Damage hides the newest state, so a database that has outlasted a timeline may be part of it.
    if (last.state === 'unclear' && last.lifetime.untilMs === undefined) last.state = 'live';
  }
  if (damaged === undefined) return databases;
  const none = 0 as Index;
  for (const name of names.filter((one) => !databases.some(({ name }) => name === one))) {
    const lifetime = { name, from: none, seen: none, seenMs: 0, isCreated: false, until: none };
    databases.push({
      name,
      lifetimes: [{ timeline: damaged, lifetime, state: 'unknown' }],
      scratches: [],
    });
  }
  return databases;
}

/** Returns true if a lifetime and one of the previous timeline belong to the same database. */
function continues(later: ArchivedLifetime, earlier: ArchivedLifetime): boolean {
  if (later.isCreated && earlier.isCreated)
    return later.seen === earlier.seen && later.seenMs === earlier.seenMs;
  if (later.isCreated) return earlier.from <= later.seen && later.seen <= earlier.seen;
  const outlasts = earlier.untilMs === undefined && later.from === 0;
  return earlier.from <= later.seen && (later.seen < earlier.until || outlasts);
}

/** What one timeline shows. */
interface Findings {
  /** The lifetimes of each name, oldest first. */
  readonly found: Map<string, FoundLifetime[]>;
  readonly hasDamage: boolean;
  /** Whether the scan could follow the log to the end, without a hole since the last snapshot. */
  readonly isEndKnown: boolean;
}

/** @param lastState the state of the databases that outlast the timeline */
async function lifetimesIn(
  timeline: Timeline,
  names: readonly string[],
  lastState: State,
  clock: Clock,
): Promise<Findings> {
  if ((await timeline.keyInUse()) === unknownKey) {
    throw new UsageError(
      `nothing was erased, because timeline ${numberOf(timeline.name)} needs a key that is not in --backup-key-file`,
    );
  }
  const filter = await timeline.currentFilter();
  const erased = (lifetime: ArchivedLifetime): FoundLifetime => ({
    timeline,
    lifetime,
    state: 'erased',
  });
  const found = new Map(names.map((name) => [name, filter.of(name).map(erased)]));
  const creations: Creation[] = [];
  /** The lifetimes that have begun, and not ended yet. */
  const open = new Map<string, Omit<ArchivedLifetime, 'until'>>();
  /** The lifetimes of all other names. */
  const others: FoundLifetime[] = [];
  let hasDamage = await timeline.hasDamaged();
  const end = (name: string, state: State, until: Index, untilMs?: number): void => {
    const begun = open.get(name);
    if (begun)
      (found.get(name) ?? others).push({ timeline, lifetime: { ...begun, until, untilMs }, state });
    open.delete(name);
  };
  const begin = (name: string, { index, timeMs }: Boundary, isCreated: boolean): void => {
    if (isCreated) creations.push({ name, index, timeMs });
    const ends = found.get(name)?.map(({ lifetime }) => lifetime.until) ?? [];
    const from = (Math.max(-1, ...ends.filter((until) => until < index)) + 1) as Index;
    open.set(name, { name, from, seen: index, seenMs: timeMs, isCreated });
  };
  const observer: ScanObserver = {
    onBoundary(name, boundary) {
      const isExact = scan.holes.length === 0;
      if (boundary.kind === 'created') begin(name, boundary, isExact);
      else end(name, isExact ? 'dropped' : 'unclear', boundary.index, boundary.timeMs);
    },
    // An object that is merely out of reach may hide a drop, so it must not pass for a hole.
    async onFailure(error) {
      if (error instanceof Unreadable || !(await timeline.isDamage(error)))
        throw new Failure(`nothing was erased: ${error.message}`);
      hasDamage = true;
    },
  };
  const start = { index: 0 as Index, completeMs: 0, names: [] };
  const scan: TimelineScan = new TimelineScan({ timeline, extent: start }, start, observer, clock);
  await scan.readToEnd();
  const until = (Math.max(scan.index, (await spansOf(timeline)).at(-1)?.last ?? 0) + 1) as Index;
  for (const name of open.keys()) end(name, lastState, until);
  for (const all of found.values()) all.sort((a, b) => a.lifetime.until - b.lifetime.until);
  const own = [...found.values()].flat().filter(({ state }) => state !== 'erased');
  const ownCreations = creations.filter(({ name }) => found.has(name));
  const origins = others.filter(({ lifetime }) =>
    ownCreations.some((one) => mayCopy(one, lifetime)),
  );
  const dropped = [...own, ...origins].filter(({ state }) => state === 'dropped');
  const lifetimes = dropped.map(({ lifetime }) => lifetime);
  const inferred = await findRenames(timeline, lifetimes, creations, clock);
  const recorded = filter.lifetimes.flatMap(({ renames = [] }) => renames);
  const renames = [...recorded, ...inferred.values()].filter((one) => one !== null);
  const unclear = lifetimes.filter((one) => inferred.get(one) === null);
  for (const one of own) {
    const { name, seen: index, seenMs: timeMs } = one.lifetime;
    one.lifetime.renames = renames.filter((rename) => isRenameOf(one.lifetime, rename));
    one.isOriginUnclear = unclear.some((other) => mayCopy({ index, name, timeMs }, other));
    if (one.lifetime.renames.some(({ from }) => from === name)) one.state = 'renamed';
    else if (unclear.includes(one.lifetime)) one.state = 'unclear';
  }
  return { found, hasDamage, isEndKnown: scan.holes.length === 0 };
}
