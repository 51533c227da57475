import type { Archive } from '../../../archive/format/archive.ts';
import { digestOfEntry } from '../../../archive/format/stub.ts';
import type { Timeline } from '../../../archive/format/timeline.ts';
import type { Index } from '../../../base/ids.ts';
import type { Entry } from '../../../protocol/log.ts';
import { type Base, loadSnapshot } from './bases.ts';
import type { EntrySource, SurvivingLog } from './surviving-log.ts';

/** What a cluster's archive can add to the remains of a data directory. */
export interface ArchivedRemains extends EntrySource {
  /** The snapshots, oldest first. They are verified only as they are loaded. */
  readonly bases: readonly Base[];
  readonly lastIndex: Index;
}

/** How far back to look for an entry that both the archive and the directory have. */
const maxComparedEntries = 1024;

/** Returns undefined if the archive's newest timeline is not the history of this log. */
export async function findArchivedRemains(
  archive: Archive,
  own: SurvivingLog,
): Promise<ArchivedRemains | undefined> {
  const timeline = await archive.newestTimeline();
  const { index: lastIndex } = await timeline.end();
  const log = archivedLog(timeline);
  if (await hasDiverged(log, own, Math.min(lastIndex, own.lastIndex))) return undefined;
  const bases = (await timeline.snapshots()).map(
    (snapshot): Base => ({
      index: snapshot.index,
      term: undefined,
      meta: undefined,
      state: 'intact',
      load: (open) => loadSnapshot(timeline.readSnapshot(snapshot), open),
    }),
  );
  return { ...log, bases, lastIndex };
}

function archivedLog(timeline: Timeline): EntrySource {
  let cached: readonly Entry[] = [];
  async function read(index: Index): Promise<readonly Entry[]> {
    if (!cached.some((entry) => entry.index === index)) {
      const run = await timeline.runWith(index).catch(async (error: unknown) => {
        if (!(await timeline.isDamage(error))) throw error;
      });
      cached = run?.entries ?? [];
    }
    return cached.filter((entry) => entry.index >= index);
  }
  return { read };
}

/** Matching terms prove little, but no other history has the same transaction at the same index. */
async function hasDiverged(
  archived: EntrySource,
  own: SurvivingLog,
  last: number,
): Promise<boolean> {
  for (const note of [own.notes.appended, own.notes.committed]) {
    const [theirs] = note ? await archived.read(note.index) : [];
    if (theirs !== undefined && theirs.term !== note?.term) return true;
  }
  for (let index = last as Index; index > Math.max(0, last - maxComparedEntries); index--) {
    const [ours] = await own.read(index);
    if (ours === undefined) continue;
    const [theirs] = await archived.read(index);
    if (theirs === undefined) return false;
    if (theirs.term !== ours.term || digestOfEntry(theirs) !== digestOfEntry(ours)) return true;
    if (ours.type === 'command') return false;
  }
  return false;
}
