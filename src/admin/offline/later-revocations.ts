// Going back in time must revive no token, and must not let the token of a database that is lost
// with the restore open another one of the same name.

import type { Archive } from '../../archive/format/archive.ts';
import type { ArchiveLocation } from '../../archive/format/archive-location.ts';
import { findArchives } from '../../archive/format/find-archive.ts';
import { holderOf } from '../../archive/format/holder.ts';
import { numberOf } from '../../archive/format/names.ts';
import type { Timeline } from '../../archive/format/timeline.ts';
import type { DatabaseFiles } from '../../archive/restore/database-files.ts';
import type { Restored } from '../../archive/restore/restore.ts';
import { extentOf } from '../../archive/restore/restore-plan.ts';
import { sleep } from '../../base/sleep.ts';
import { firstValidSecondAt, msUntilIssuedFrom } from '../../gateway/access/grant.ts';
import { areRelated } from '../../protocol/cluster-lineage.ts';
import { inheritedValue, settingsDatabase } from '../../protocol/database-settings.ts';
import { importTargetOf, isInternalName } from '../../protocol/internal-files.ts';
import { textOfName } from '../../protocol/kinds.ts';
import {
  pagesOfSettings,
  revocationOwners,
  withRevocationsOf,
} from '../../replica/settings-file.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import { isInternalDatabase } from './internal-database.ts';
import { type Findings, type ScanStart, scanForRevocations } from './revocation-scan.ts';
import { SettingsPages } from './settings-pages.ts';

/** Where a cluster has been restored from. */
interface RestoreSource {
  readonly location: ArchiveLocation;
  readonly archive: Archive;
  readonly restored: Restored;
  readonly beforeMs?: number | undefined;
  /** Set if a name's later owner may use the earlier database. */
  readonly acrossDrop?: boolean | undefined;
}

/** What `addLaterRevocations` has done. */
export interface LaterRevocations {
  /** The names that were erased, or created after the restored point, in order. */
  readonly revoked: readonly string[];
  /** The revoked names under which the restore has brought back an earlier database. */
  readonly reused: readonly string[];
  /** Those of them that now have `access none`, each with the value that it had. */
  readonly suspended: readonly (readonly [name: string, access: string])[];
  /** Why revocations or names may be missing. */
  readonly problems: readonly string[];
}

/**
 * Gives the restored databases every revocation in the location, and revokes the names that were
 * created after the restored point. It suspends those that exist, because logins grant them by name.
 * Damage never makes this fail, because it may be the very reason for the restore.
 */
export async function addLaterRevocations(
  files: DatabaseFiles,
  source: RestoreSource,
): Promise<LaterRevocations> {
  const { existing } = files;
  const file = existing.get(settingsDatabase);
  const pages = SettingsPages.of(files);
  const before = pages.read();
  const findings: Findings = { settings: before, created: new Set(), problems: [] };
  const { beforeMs, restored } = source;
  const laterMs = beforeMs ?? (restored.timeMs ?? 0) + 1;
  await scanLocation(source, findings, { laterMs, names: [...existing.keys()] }, pages);

  const { problems, settings } = findings;
  const created = [...findings.created].filter(isClientsName).sort();
  const reused = created.filter((name) => existing.has(name)).map(textOfName);
  const second = firstValidSecondAt(Date.now());
  const rows = new Map(created.map((name) => [name, String(second)]));
  const after = new Map(withRevocationsOf(settings, new Map([[revocationOwners.database, rows]])));
  const suspended = created
    .filter((name) => existing.has(name) && !source.acrossDrop)
    .map((name) => {
      after.set(name, new Map(before.get(name)).set('access', 'none'));
      return [textOfName(name), before.get(name)?.get('access') ?? inheritedValue] as const;
    });
  if (settings !== before || created.length > 0) {
    if (file !== undefined && !(await isInternalDatabase(settingsDatabase, file.path))) {
      const problem = `a user's database was named ${settingsDatabase} at that time`;
      return { revoked: [], reused, suspended: [], problems: [problem] };
    }
    files.open(settingsDatabase).applyRemote(pagesOfSettings(after));
  }
  // As with any revocation, a token that is issued afterwards must work.
  if (created.length > 0) await sleep(nodeClock, msUntilIssuedFrom(second, Date.now()));
  return { revoked: created.map(textOfName), reused, suspended, problems };
}

function isClientsName(name: string): boolean {
  return !isInternalName(name) && importTargetOf(name) === undefined;
}

/**
 * Scans the rest of the restored timeline, and then the other timelines of this cluster and of those
 * that share its past through a restore.
 */
async function scanLocation(
  { archive, location, restored }: RestoreSource,
  findings: Findings,
  start: ScanStart,
  settingsPages: SettingsPages,
): Promise<void> {
  const note = (error: Error): never[] => {
    findings.problems.push(error.message);
    return [];
  };
  const scanArchive = async (one: Archive): Promise<void> => {
    const holder = await holderOf(one).catch(() => undefined);
    const timelines = [...(await one.timelines()), ...(await one.unpublishedTimelines())];
    const scan = async (timeline: Timeline, isRestored: boolean): Promise<void> => {
      const extent = await extentOf(timeline, timelines, holder);
      const from = isRestored ? { index: restored.index, settingsPages } : undefined;
      await scanForRevocations({ timeline, extent }, start, findings, from);
    };
    const own = timelines.find(
      ({ name }) => one === archive && numberOf(name) === restored.timeline,
    );
    if (own !== undefined) await scan(own, true).catch(note);
    const continued = await continuedAmong(timelines, start.laterMs);
    for (const timeline of timelines) {
      if (timeline !== own && !continued.has(timeline.name))
        await scan(timeline, false).catch(note);
    }
  };
  await scanArchive(archive).catch(note);
  for (const other of await findArchives(location).catch(note)) {
    const isRelative =
      other.cluster !== archive.cluster && areRelated(other.cluster, archive.cluster);
    if (isRelative) await scanArchive(other).catch(note);
  }
}

/** Returns the timelines that another has continued before `timeMs`, and which thus add nothing. */
async function continuedAmong(
  timelines: readonly Timeline[],
  timeMs: number,
): Promise<Set<string>> {
  const continued = new Set<string>();
  for (const timeline of timelines) {
    const start = await timeline.start().catch(() => undefined);
    if (start !== undefined && start.cause !== 'diverged' && start.beganMs < timeMs)
      continued.add(start.previous.timeline);
  }
  return continued;
}
