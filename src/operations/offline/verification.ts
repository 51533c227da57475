import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { withDatabaseFiles } from '../../archive/database-files.ts';
import { findArchive } from '../../archive/find-archive.ts';
import { numberOf } from '../../archive/names.ts';
import type { ArchivePlace } from '../../archive/place.ts';
import { type Restored, restorePlanned } from '../../archive/restore.ts';
import { planRestore, type RestorePlan } from '../../archive/restore-plan.ts';
import { compareSnapshot, type WithFiles } from '../../archive/verify.ts';
import { Failure } from '../../base/errors.ts';
import { textOfName } from '../../protocol/kinds.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import { holdsSettings } from './restored-settings.ts';

/** What is to be checked. */
export interface VerifyRequest {
  readonly place: ArchivePlace;
  readonly cluster: string | undefined;
  /** The number of a timeline. Undefined: the newest one. */
  readonly timeline: number | undefined;
  /** Checks every snapshot, and every timeline unless one is named. Otherwise only the newest ones. */
  readonly all: boolean;
  /** SQLite's integrity check of a file. Undefined: it finds nothing. */
  readonly findDamage: (path: string) => Promise<string | undefined>;
}

/** What a check of a timeline has found to be right. The fields of `Restored` are those of its newest state. */
export interface Verification extends Restored {
  /** Snapshots that are the same as the log up to them. */
  readonly compared: number;
  /** Snapshots before which the log is missing. */
  readonly alone: number;
  /** The databases in the newest state. */
  readonly databases: readonly { readonly name: string; readonly pages: number }[];
}

/**
 * Restores from an archive into a temporary directory, and compares. Yields the result of each timeline, the newest first.
 * @throws Failure when something is missing, damaged or different
 */
export async function* verifyArchive(request: VerifyRequest): AsyncGenerator<Verification> {
  const archive = await findArchive(request.place, request.cluster);
  const isEvery = request.all && request.timeline === undefined;
  const older = isEvery ? (await archive.timelines()).slice(0, -1).reverse() : [];
  for (const timeline of [request.timeline, ...older.map(({ name }) => numberOf(name))]) {
    yield verifyTimeline(await planRestore(archive, { timeline }, nodeClock), request);
  }
}

async function verifyTimeline(
  plan: RestorePlan,
  { all, findDamage }: VerifyRequest,
): Promise<Verification> {
  const { timeline } = plan;
  await timeline.start();
  const snapshots = (await timeline.snapshots()).slice(all ? 0 : -1);
  let compared = 0;
  for (const snapshot of snapshots) {
    if (await compareSnapshot(timeline, snapshot, withFiles, nodeClock)) compared++;
  }
  return withFiles(async (files) => {
    const restored = await restorePlanned(plan, files, nodeClock);
    const databases = [];
    for (const [name, file] of files.existing) {
      file.finish();
      const damage = await findDamage(file.path);
      if (damage !== undefined) {
        throw new Failure(
          `the database "${textOfName(name)}" in the archive fails SQLite's integrity check: ${damage}`,
        );
      }
      if (await holdsSettings(name, file.path)) continue;
      databases.push({ name: textOfName(name), pages: file.pageCount });
    }
    return { ...restored, compared, alone: snapshots.length - compared, databases };
  });
}

const withFiles: WithFiles = (use) => withDatabaseFiles(join(tmpdir(), 'dqlited-verify-'), use);
