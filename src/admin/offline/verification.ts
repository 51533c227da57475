import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ArchiveLocation } from '../../archive/format/archive-location.ts';
import { findArchive } from '../../archive/format/find-archive.ts';
import { holderOf } from '../../archive/format/holder.ts';
import { numberOf } from '../../archive/format/names.ts';
import { cacheBytesWithin, withDatabaseFiles } from '../../archive/restore/database-files.ts';
import { type Period, periodsOf } from '../../archive/restore/periods.ts';
import { GapError, type Restored, restorePlanned } from '../../archive/restore/restore.ts';
import { planRestore, type RestorePlan } from '../../archive/restore/restore-plan.ts';
import { compareSnapshot, type WithFiles } from '../../archive/restore/verify.ts';
import { Failure } from '../../base/errors.ts';
import { textOfName } from '../../protocol/kinds.ts';
import { availableMemoryBytes } from '../../runtime/process/memory.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import { isInternalDatabase } from './internal-database.ts';

/** Selects the archive to verify, and how thoroughly. */
export interface VerifyRequest {
  readonly location: ArchiveLocation;
  readonly cluster: string | undefined;
  /** The number of the timeline to verify. Defaults to the newest. */
  readonly timeline: number | undefined;
  /**
   * If true, every snapshot is verified, in every timeline or only in `timeline` if that is given.
   * If false, only the newest snapshot of one timeline is verified.
   */
  readonly all: boolean;
  /** Runs SQLite's integrity check on a file. Resolves to undefined if the file is sound. */
  readonly findDamage: (
    path: string,
    options: {
      replaced: readonly string[] | undefined;
      onPassed(skipped: readonly string[], violations: readonly string[]): void;
    },
  ) => Promise<string | undefined>;
}

/**
 * The result of successfully verifying a timeline. The fields of `Restored` describe its newest
 * state.
 */
export interface Verification extends Restored {
  /**
   * The number of snapshots that were verified by replaying the archived log up to the snapshot's
   * index and comparing the results.
   */
  readonly compared: number;
  /** The number of snapshots that couldn't be compared, because the log before them is missing. */
  readonly alone: number;
  /** The times that the timeline's objects cover. There are several periods if some are missing. */
  readonly periods: readonly Period[];
  /** See `Timeline.keyInUse`. */
  readonly key: string | undefined;
  /** The parts of the databases that the integrity check could not cover. */
  readonly unchecked: readonly string[];
  /** The warnings about rows that violate a type or NOT NULL, which the archive has kept faithfully. */
  readonly violations: readonly string[];
  /** The databases in the newest state. */
  readonly databases: readonly { readonly name: string; readonly pages: number }[];
}

/**
 * Verifies an archive by restoring it into a temporary directory and comparing the results. Yields
 * one result per timeline, newest first.
 * @throws Failure if anything is missing, corrupt or inconsistent
 */
export async function* verifyArchive(request: VerifyRequest): AsyncGenerator<Verification> {
  const archive = await findArchive(request.location, request.cluster);
  const { replaced } = (await holderOf(archive)) ?? {};
  const isEvery = request.all && request.timeline === undefined;
  const older = isEvery ? (await archive.timelines()).slice(0, -1).reverse() : [];
  for (const timeline of [request.timeline, ...older.map(({ name }) => numberOf(name))]) {
    const plan = await planRestore(archive, { timeline }, nodeClock);
    yield verifyTimeline(plan, request, replaced).catch(async (error: Error) => {
      const isLoss = error instanceof GapError || (await plan.timeline.isDamage(error));
      // A snapshot does nothing for an earlier timeline.
      if (!isLoss || timeline !== undefined) throw error;
      throw new Failure(
        `${error.message}. If the cluster is running, \`dqlited backup snapshot\` makes its current state restorable`,
      );
    });
  }
}

async function verifyTimeline(
  plan: RestorePlan,
  { all, findDamage }: VerifyRequest,
  replaced: readonly string[] | undefined,
): Promise<Verification> {
  const { extent, timeline } = plan;
  await timeline.start();
  const snapshots = (await timeline.snapshots()).slice(all ? 0 : -1);
  let compared = 0;
  for (const snapshot of snapshots) {
    if (await compareSnapshot(timeline, snapshot, withFiles, nodeClock)) compared++;
  }
  return withFiles(async (files) => {
    const restored = await restorePlanned(plan, files, nodeClock);
    const databases = [];
    const findings: string[] = [];
    const unchecked: string[] = [];
    const violations: string[] = [];
    for (const [name, file] of files.existing) {
      file.finish();
      const damage = await findDamage(file.path, {
        replaced,
        onPassed: (skipped, warnings) => {
          unchecked.push(...skipped.map((part) => `in ${textOfName(name)}: ${part}`));
          violations.push(...warnings.map((warning) => `${textOfName(name)}: ${warning}`));
        },
      });
      if (damage !== undefined) {
        findings.push(
          `the database "${textOfName(name)}" in the archive fails SQLite's integrity check: ${damage}`,
        );
      }
      if (await isInternalDatabase(name, file.path)) continue;
      databases.push({ name: textOfName(name), pages: file.pageCount });
    }
    if (findings.length > 0) {
      throw new Failure(`${findings.join('; ')}. All other databases are intact`);
    }
    const periods = await periodsOf(timeline, extent.completeMs, extent.index, extent.isClosed);
    const key = await timeline.keyInUse();
    return {
      ...restored,
      key,
      compared,
      alone: snapshots.length - compared,
      periods,
      unchecked,
      violations,
      databases,
    };
  });
}

const withFiles: WithFiles = (use) =>
  withDatabaseFiles(join(tmpdir(), 'dqlited-verify-'), use, {
    cacheBytes: cacheBytesWithin(availableMemoryBytes()),
  });
