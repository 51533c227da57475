import { join } from 'node:path';
import { WireError } from '../../base/errors.ts';
import type { Index } from '../../base/ids.ts';
import { decodeConfiguration } from '../../protocol/configuration.ts';
import { textOfName } from '../../protocol/kinds.ts';
import type { Configuration } from '../../protocol/log.ts';
import type { SnapshotMeta } from '../../raft/types.ts';
import { checkpointName } from '../directory/file-names.ts';
import type { LogNotes } from '../directory/log-notes.ts';
import type { StoredPage } from '../scrub/damage.ts';
import { type Finding, keepFiles } from './findings.ts';
import { currentNotes, findMisplaced, hasOpenSegments, reachedIndex } from './missing-end.ts';
import { errorIn, type Scan } from './scan.ts';

/** What is known about a data directory before its log is read. */
export interface Evidence {
  readonly directory: string;
  readonly names: readonly string[];
  readonly notes: LogNotes;
  /** Whether the last known members include another voter. */
  readonly hasOtherVoters: boolean;
  /** Undefined if the checkpoint is missing, or its tables are damaged. */
  readonly checkpoint: SnapshotMeta | undefined;
  /** The pages of the checkpoint that are known to be damaged. */
  readonly damagedPages: readonly StoredPage[];
  /** Scans the directory for a start from this checkpoint, or else from a snapshot. */
  readonly scanFrom: (checkpoint: SnapshotMeta | undefined) => Promise<Scan>;
}

/** How a server starts on a data directory. Both the server and `dqlited doctor` go by it. */
export interface Verdict {
  /** The scan of the files that the server would use. Any error among its findings is a refusal. */
  readonly found: Scan;
  /** Whether this server is the only voter, so that no leader will send it what it has lost. */
  readonly isAlone: boolean;
  /** Describes the entries that the log once had at its end. */
  readonly missingEnd: string | undefined;
  /** Describes the damaged pages of the checkpoint, if the server has to start from it anyway. */
  readonly lostPages: string | undefined;
}

/** Decides from which files a server starts, and what they lack. Modifies nothing. */
export async function reachVerdict(evidence: Evidence): Promise<Verdict> {
  const { checkpoint, damagedPages, directory, names } = evidence;
  const found = await chooseScan(evidence);
  const { log, snapshot } = found;
  const servers = newestConfiguration(found)?.value.servers ?? [];
  const isAlone =
    !evidence.hasOtherVoters && servers.filter(({ role }) => role === 'voter').length <= 1;
  if (errorIn(found)) return { found, isAlone, missingEnd: undefined, lostPages: undefined };
  const notes = currentNotes(evidence.notes, log.lastTerm ?? snapshot?.term);
  const reached = reachedIndex(notes, names, checkpoint);
  const missingEnd = reached < log.next ? undefined : missingEndText(log.next - 1, reached);
  const lostPages = found.fromCheckpoint ? lostPagesText(damagedPages) : undefined;
  const refusal = {
    severity: 'error',
    path: directory,
    offset: undefined,
    nextStep: keepFiles,
  } as const;
  const errors: Finding[] = [];
  const misplaced = findMisplaced(found, notes);
  if (misplaced !== undefined) {
    const what = `entries are missing, so the position of ${misplaced.name} in the log is unknown`;
    errors.push({ ...refusal, what });
  } else if (isAlone && missingEnd !== undefined && log.next === 1) {
    errors.push({ ...refusal, what: 'the log is missing' });
  } else if (isAlone && notes.isLiveCopy) {
    // The original may still exist, so do not let a flawed copy take its place.
    const flaw = lostPages ?? (hasOpenSegments(found, notes.positions) ? undefined : missingEnd);
    const what = `this is a copy of a directory that was in use, and ${flaw}`;
    const path = lostPages === undefined ? directory : join(directory, checkpointName);
    if (flaw !== undefined) errors.push({ ...refusal, path, what, remedy: [] });
  }
  const findings = [...found.findings, ...errors];
  return { found: { ...found, findings }, isAlone, missingEnd, lostPages };
}

/** Prefers the checkpoint. If it has damaged pages, a snapshot that leads as far is better. */
async function chooseScan({ checkpoint, damagedPages, scanFrom }: Evidence): Promise<Scan> {
  const quick = checkpoint && (await scanFrom(checkpoint));
  if (!quick?.fromCheckpoint || errorIn(quick)) return scanFrom(undefined);
  if (damagedPages.length === 0) return quick;
  const whole = await scanFrom(undefined);
  return errorIn(whole) || whole.log.next < quick.log.next ? quick : whole;
}

/** Describes a log that ends at entry `last`, although it had reached a later one. */
export function missingEndText(last: number, reached: number): string {
  return `the end of the log is missing: it ends at entry ${last}, but had reached at least entry ${reached}`;
}

function lostPagesText(pages: readonly StoredPage[]): string | undefined {
  if (pages.length === 0) return undefined;
  const counts = new Map<string, number>();
  for (const { database } of pages) counts.set(database, (counts.get(database) ?? 0) + 1);
  const parts = [...counts].map(
    ([name, count]) =>
      `${count} ${count === 1 ? 'page' : 'pages'} of the database ${JSON.stringify(textOfName(name))}`,
  );
  return `no intact copy exists of ${parts.join(' and ')}`;
}

/** Returns the latest configuration in the log or snapshot, and the index of its entry. */
export function newestConfiguration({
  log,
  snapshot,
}: Scan): { readonly index: Index; readonly value: Configuration } | undefined {
  const { lastChange } = log;
  if (lastChange !== undefined && lastChange.index > (snapshot?.configurationIndex ?? 0)) {
    try {
      return { index: lastChange.index, value: decodeConfiguration(lastChange.data) };
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
    }
  }
  return snapshot && { index: snapshot.configurationIndex, value: snapshot.configuration };
}
