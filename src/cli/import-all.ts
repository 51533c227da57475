import { Databases, isExistsError } from '../admin/databases.ts';
import { LeaderAccess } from '../admin/leader-access.ts';
import { equalsFile, type LoadedFile, type LoadTarget, loadFile } from '../admin/load.ts';
import { Failure, isExpected } from '../base/errors.ts';
import { pageBytes } from '../protocol/commands.ts';
import { ExaminationThread, type SqliteFile } from '../sqlite-file/sqlite-file.ts';
import { repairCommand, type Violation, violationText } from '../sqlite-file/violation.ts';
import { ClientError } from '../wire/client-error.ts';
import { signalOf } from '../wire/deadline.ts';
import { databaseFilesIn } from './database-files.ts';
import { DryRunRoom } from './dry-run-room.ts';
import { leaderFor } from './each-database.ts';
import { explain } from './failure.ts';
import { type ImportOptions, withImportedFile } from './imported-file.ts';
import { compareNames } from './migrate/migration-names.ts';
import { groupedBy, someOf } from './migrate/some-of.ts';
import { StepProgress } from './output/step-progress.ts';
import { say, type Terminal } from './output/terminal.ts';

/** How many files are in progress at once. Each has a thread with SQLite's page cache. */
const concurrency = 4;

const outcomes = ['imported', 'replaced', 'unchanged', 'different', 'failed', 'not tried'] as const;
type Outcome = (typeof outcomes)[number];
type Warning = { readonly database: string; readonly text: string; readonly repair?: Violation };

/**
 * Imports each SQLite file of a directory, unless its database equals it already.
 * @throws Failure at the end, if any database does not equal its file
 */
export async function importAll(
  terminal: Terminal,
  directory: string,
  options: ImportOptions,
): Promise<void> {
  const { dial, dryRun = false, prefix = '', servers, timeout } = options;
  const { files, ignored } = await databaseFilesIn(directory);
  if (ignored.length > 0)
    say(terminal, `ignored, without an extension like .db: ${someOf(ignored)}`);
  const listed = await new Databases(leaderFor(options)).list();
  const existing = new Set(listed.map(({ name }) => name));
  const room = dryRun ? await DryRunRoom.of(terminal, options) : undefined;
  const signal = signalOf({ timeoutMs: timeout });
  const results: Outcome[] = [];
  const warnings: Warning[] = [];
  const fatal: unknown[] = [];
  const progress = new StepProgress(terminal);
  const report = (line: string): void => {
    progress.clear();
    say(terminal, line);
  };
  const remaining = files.values();
  const work = async (leader: LeaderAccess, thread: ExaminationThread): Promise<void> => {
    for (const { name, path } of remaining) {
      progress.show(`${results.length} of ${files.length} files`);
      const database = prefix + name;
      const exists = existing.has(database);
      const load = async (file: SqliteFile): Promise<Outcome> => {
        const violations = (await file.sound).map((one) => ({
          text: violationText(one),
          ...(one.isRepair && { repair: one }),
        }));
        const found = [...file.notes.map((text) => ({ text })), ...violations];
        const outcome = await settle(file, { database, leader }, exists, options);
        if (outcome === 'imported' || outcome === 'replaced')
          room?.take(file.pageCount * pageBytes, exists ? undefined : existing.size);
        if (outcome === 'different') report(`${database} exists, and differs from ${path}`);
        else warnings.push(...found.map((one) => ({ database, ...one })));
        return outcome;
      };
      try {
        if (name === undefined)
          throw new Failure('its name is cut off or not text: import it alone');
        results.push(await withImportedFile(path, { database, leader }, options, load, thread));
      } catch (error) {
        const code = error instanceof ClientError ? error.code : undefined;
        if (code === 'timeout' || code === 'noLeader' || !isExpected(error)) fatal.push(error);
        else report(`${path} failed: ${explain(error, {}).line}`);
        results.push('failed');
      }
      if (fatal.length > 0) break;
    }
    await thread.end();
  };
  const leaders = Array.from(
    { length: concurrency },
    () => new LeaderAccess(servers, dial, signal),
  );
  await Promise.all(
    leaders.map((one) => one.reusingConnections(() => work(one, new ExaminationThread()))),
  ).finally(() => progress.end());
  for (const _file of remaining) results.push('not tried');
  for (const [text, group] of groupedBy(warnings, (warning) => warning.text)) {
    const names = group.map(({ database }) => database).sort(compareNames);
    const repair = group[0]?.repair;
    say(terminal, repair ? repairCommand(repair, names) : `${text}\n  in ${names.join(' ')}`);
  }
  const count = (outcome: Outcome): number => results.filter((one) => one === outcome).length;
  const counts = outcomes.filter(count).map((outcome) => `${count(outcome)} ${outcome}`);
  const doubts = room?.doubts();
  const mood = `nothing was loaded; ${doubts ? 'with enough room, ' : ''}a real run would report: `;
  say(terminal, (dryRun ? mood : '') + counts.join(', '));
  if (fatal.length > 0) throw fatal[0];
  const left = count('different') + count('failed');
  const hint = ': --yes replaces the databases that differ, and loses their changes';
  const summary = `${left} of ${files.length} files ${dryRun ? 'would not be' : 'were not'} imported${count('different') > 0 ? hint : ''}`;
  if (left > 0 || doubts)
    throw new Failure([left > 0 && summary, doubts].filter(Boolean).join('; '));
}

/** Loads a file, unless its database equals it, or has content that the user has not given up. */
async function settle(
  file: LoadedFile,
  target: Pick<LoadTarget, 'database' | 'leader'>,
  exists: boolean,
  options: ImportOptions,
): Promise<Outcome> {
  const [{ database, leader }, { dryRun: isDryRun, yes }] = [target, options];
  const replaces = yes ? 'anything' : 'empty';
  const to: LoadTarget = { ...target, isDryRun, replaces, onProgress: () => {} };
  if (exists && (await leader.withRetries(() => equalsFile(file, to)))) return 'unchanged';
  if (exists && !yes && (await new Databases(leader).hasContent(database))) return 'different';
  try {
    const { hasReplaced } = await leader.withRetries(() => loadFile(file, to));
    return yes && hasReplaced ? 'replaced' : 'imported';
  } catch (error) {
    // Another client has created the database since it was listed.
    if (isExistsError(error) && !exists) return settle(file, target, true, options);
    throw error;
  }
}
