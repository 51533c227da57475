import type { RestorePlan } from '../../archive/restore/restore-plan.ts';
import {
  discardedDatabase,
  type ScanObserver,
  TimelineScan,
} from '../../archive/restore/timeline-scan.ts';
import type { Index } from '../../base/ids.ts';
import { settingsDatabase } from '../../protocol/database-settings.ts';
import {
  revocationOwners,
  type StoredSettings,
  withRevocationsOf,
} from '../../replica/settings-file.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import { SettingsPages } from './settings-pages.ts';

/** What the scans have found so far. Names are decoded as Latin-1. */
export interface Findings {
  /** The restored settings, with the revocations that have been found. */
  settings: StoredSettings;
  /** The names that were or may have been given to a database after the restored point, or erased. */
  readonly created: Set<string>;
  readonly problems: string[];
}

/** The restored point. */
export interface ScanStart {
  /** Whatever another timeline has done at this time or later follows the point. */
  readonly laterMs: number;
  readonly names: readonly string[];
}

/**
 * Reads a timeline to its end for revocations and for the creation of databases.
 * @param restored the state to continue from, if this is the restored timeline
 */
export async function scanForRevocations(
  source: Pick<RestorePlan, 'extent' | 'timeline'>,
  start: ScanStart,
  findings: Findings,
  restored?: { index: Index; settingsPages: SettingsPages },
): Promise<void> {
  // In the restored timeline, the order of the log decides, whatever the leader's clock has done.
  const laterMs = restored === undefined ? start.laterMs : Number.NEGATIVE_INFINITY;
  let pages = restored?.settingsPages ?? new SettingsPages();
  /**
   * Takes the revocations from the current settings.
   * @param hasSkipped whether entries have gone unread. A drop among them shows only by its
   * revocation, so a name with a new revocation may have passed on
   */
  const collect = (hasSkipped: boolean): void => {
    const before = findings.settings.get(revocationOwners.database);
    try {
      findings.settings = withRevocationsOf(findings.settings, pages.read());
    } catch (error) {
      // After a hole, the pages need not fit together.
      if (!hasSkipped) throw error;
    }
    if (!hasSkipped || scan.timeMs < laterMs) return;
    for (const [name, second] of findings.settings.get(revocationOwners.database) ?? []) {
      if (second !== before?.get(name) && scan.names.has(name)) findings.created.add(name);
    }
  };
  const observer: ScanObserver = {
    onBoundary(name, { kind, timeMs }) {
      if (kind === 'created' && timeMs >= laterMs) findings.created.add(name);
    },
    kept: {
      name: settingsDatabase,
      database: {
        ...discardedDatabase,
        applyRemote: (changed) => pages.apply(changed),
        applyDelta(groups) {
          try {
            pages.applyDelta(groups);
          } catch (error) {
            // After a hole, a delta may lack its base. The rest of its piece still shows new names.
            if (scan.holes.length === 0) throw error;
          }
        },
      },
      afterLog: () => collect(scan.holes.length > 0),
      async aroundSnapshot(load) {
        const pagesBefore = pages;
        pages = new SettingsPages();
        const isLoaded = await load();
        // Even a damaged snapshot may have yielded the settings.
        collect(true);
        if (!isLoaded) pages = pagesBefore;
        return isLoaded;
      },
    },
  };
  const from = { index: restored?.index ?? (0 as Index), names: start.names };
  const scan: TimelineScan = new TimelineScan(source, from, observer, nodeClock);
  for (const snapshot of restored ? [] : (await source.timeline.snapshots()).reverse()) {
    if (snapshot.timeMs < laterMs && (await scan.load(snapshot))) break;
  }
  await scan.readToEnd();
  // The scan cannot see an erased database, which is lost with the restore all the same.
  for (const { isCreated, name, seenMs, until } of (await source.timeline.filter()).lifetimes) {
    const isLater = seenMs >= laterMs && (isCreated || !start.names.includes(name));
    if (restored ? until > restored.index : isLater) findings.created.add(name);
  }
  findings.problems.push(...scan.holes.slice(0, 1));
}
