import { randomBytes } from 'node:crypto';
import { Failure } from '../../base/errors.ts';
import type { Index } from '../../base/ids.ts';
import type { Archive } from '../format/archive.ts';
import { type Holder, holderOf } from '../format/holder.ts';
import { draftsOf, indexInId, isPending, numberOf } from '../format/names.ts';
import type { Timeline } from '../format/timeline.ts';
import type { FoundLifetime } from './archived-databases.ts';

/** @throws Failure if the writer is starting a timeline, which would miss an erasure */
export async function refuseIfStarting(archive: Archive): Promise<void> {
  const holder = await holderOf(archive);
  if (holder === undefined || holder.released) return;
  const newest = (await archive.newestTimeline()).name;
  let begun = holder.begun ?? newest;
  for (const one of await archive.unpublishedTimelines()) {
    if (one.name > begun && (await one.snapshots()).length > 0) begun = one.name;
  }
  if (begun <= newest) return;
  throw new Failure(
    `nothing was erased, because the cluster is starting timeline ${numberOf(begun)}: try again once \`dqlited backup list\` shows it`,
  );
}

/**
 * Makes the erasure of these lifetimes take effect, in all timelines or in none. Each timeline needs a
 * record under its own key, so readers ignore the records until the last step removes their draft.
 */
export async function acceptErasure(
  archive: Archive,
  timelines: readonly Timeline[],
  found: readonly FoundLifetime[],
): Promise<void> {
  const [acceptedMs, draft] = [Date.now(), randomBytes(8).toString('hex')];
  const draftName = `${draftsOf(archive.cluster)}/${draft}`;
  await archive.store.put(draftName, Buffer.alloc(0));
  const newest = timelines.at(-1) as Timeline;
  const until = endOf(found, newest);
  const abandoned = [];
  for (const one of await archive.unpublishedTimelines()) {
    // A later one repeats the newest timeline, and may be in use unless it begins too early.
    if (one.name < newest.name || (await startOf(one)) < until) abandoned.push(one.name);
  }
  for (const timeline of timelines) {
    const own = found.filter((one) => one.timeline === timeline && one.state !== 'erased');
    const lifetimes = [...new Set(own)].map(({ lifetime }) => lifetime);
    if (lifetimes.length === 0) continue;
    const key = archive.keyring.find(await timeline.keyInUse());
    await timeline.withKey(key).writeErasure({ acceptedMs, tenures: lifetimes, abandoned }, draft);
  }
  await archive.store.remove(draftName);
}

/** @throws Failure if one of `timelines` has begun since the scan, early enough to hold these lifetimes */
export async function refuseIfRepeated(
  timelines: readonly Timeline[],
  scanned: readonly Timeline[],
  found: readonly FoundLifetime[],
): Promise<void> {
  const newest = scanned.at(-1) as Timeline;
  for (const timeline of timelines.filter(({ name }) => name > newest.name)) {
    if ((await startOf(timeline)) >= endOf(found, newest)) continue;
    throw new Failure(
      `timeline ${numberOf(timeline.name)} has begun meanwhile, and may hold the data: run the command again once \`dqlited backup list\` shows it`,
    );
  }
}

/**
 * Reads the records of these lifetimes back. The empty mount point of a file system that has been
 * unmounted would otherwise pass for an archive with nothing left.
 * @param before the lease when the lifetimes were found
 * @throws Failure unless the same archive is still there, and records each erasure as done
 */
export async function confirmErasure(
  archive: Archive,
  found: readonly FoundLifetime[],
  before: Holder | undefined,
): Promise<void> {
  const holder = await holderOf(archive);
  const { createdMs = before?.health?.createdMs } = holder?.health ?? {};
  const isSame = !before || (holder !== undefined && createdMs === before.health?.createdMs);
  const done = new Set<string>();
  for (const timeline of await archive.timelines()) {
    for (const { tenures } of (await timeline.erasures()).filter((one) => !isPending(one)))
      for (const { name, until } of tenures) done.add(`${timeline.name} ${until} ${name}`);
  }
  const isDone = ({ lifetime, timeline }: FoundLifetime): boolean =>
    done.has(`${timeline.name} ${lifetime.until} ${lifetime.name}`);
  if (isSame && found.every(isDone)) return;
  throw new Failure(
    'the archive lacks the record of this erasure, so the data may remain: check that the archive is mounted, and run the command again',
  );
}

/** Returns the index from which on a timeline has none of these lifetimes. */
function endOf(found: readonly FoundLifetime[], timeline: Timeline): number {
  const own = found.filter((one) => one.timeline === timeline);
  return own.reduce((last, { lifetime }) => Math.max(last, lifetime.until), 0);
}

/** Returns the lowest log index of which a timeline holds anything. */
async function startOf(timeline: Timeline): Promise<number> {
  const indexes = new Map((await timeline.idsOfParts()).map((id) => [id, indexInId(id)]));
  for (const { id, index } of await timeline.snapshots()) indexes.set(id, index);
  for await (const { first } of timeline.log(0 as Index))
    return Math.min(first, ...indexes.values());
  return Math.min(...indexes.values());
}
