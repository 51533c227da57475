import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { UsageError } from '../../base/errors.ts';
import { textOfFile } from '../../base/text-file.ts';
import {
  type Migration,
  type MigrationFile,
  migrationOf,
  readMigrationFile,
} from './migration-files.ts';
import { type HistoryTable, journalName, layoutOf } from './migration-layouts.ts';
import { compareNames, flywayName, isCode, isDown, isTest } from './migration-names.ts';
import { UnreadableMigrations } from './migration-text.ts';

/** An SQL file that is not a migration. */
export interface IgnoredFile {
  readonly name: string;
  /** Undefined for a file in a subfolder, which may be a large dump, and is not read. */
  readonly hash: string | undefined;
  /** A phrase that is the same for all files that are ignored for one reason. */
  readonly reason: string;
}

/** A folder of migrations, as the tool that it was written for sees it. */
export interface MigrationFolder {
  /** In the order in which they apply. */
  readonly migrations: readonly Migration[];
  readonly ignored: readonly IgnoredFile[];
  /** The same migrations in the order of release 0.9.0, if that may be another. */
  readonly formerOrder: readonly Migration[] | undefined;
  readonly history: HistoryTable | undefined;
}

/** A file at the top, or the file of a migration that has its own folder, as with Prisma and Diesel. */
const migrationPlace = /^[^/]+$|^[^/]+\/(migration|up)(\.down)?\.sql$/i;
const skippedEntry = /^(\.(?!diesel_lock$)|node_modules$|lost\+found$)/;

/**
 * Reads a folder. A file that cannot be applied safely is no error yet: see `Migration.refusal`.
 * @throws UsageError if the folder cannot be read, or has no migrations
 */
export async function readMigrationFolder(directory: string): Promise<MigrationFolder> {
  const paths = await pathsIn(directory, '').catch(unreadable);
  const sqlPaths = paths.filter((path) => /\.sql$/i.test(path));
  const placed = sqlPaths.filter((path) => migrationPlace.test(path) || flywayName.test(path));
  const programs = paths.filter((path) => isCode(path) && !isTest(path, paths));
  const files: MigrationFile[] = [];
  for (const path of [...placed, ...programs].sort(compareNames))
    files.push(await readMigrationFile(directory, path));
  const textOf = async (name: string): Promise<string | undefined> =>
    paths.includes(name)
      ? readFile(join(directory, name)).then(textOfFile).catch(unreadable)
      : undefined;
  const [journalText, sum] = [await textOf(journalName), await textOf('atlas.sum')];
  const journal = journalText === undefined ? undefined : journalOf(journalText, files);
  const atlasSum = sum === undefined ? undefined : (sum.normalize().match(/^.+(?= h1:)/gm) ?? []);
  const layout = layoutOf({ paths, files, journal, atlasSum });
  const { history, runsWhole, wasByNumber } = layout;
  const run = files.filter(layout.runs).sort((a, b) => layout.compare(a.name, b.name));
  const selected = new Set(run.map(({ name }) => name));
  const refusals = layout.refusals?.([...selected]);
  const migrations: Migration[] = [];
  for (const file of run)
    migrations.push(await migrationOf({ ...file, runsWhole }, refusals?.get(file.name)));
  const hashes = new Map(files.map(({ hash, name }) => [name, hash]));
  const reasonFor = (name: string): string => (isDown(name) ? 'down files' : layout.ignores(name));
  const ignored = sqlPaths
    .map((path) => path.normalize())
    .filter((name) => !selected.has(name))
    .sort(compareNames)
    .map((name) => ({ name, hash: hashes.get(name), reason: reasonFor(name) }));
  const formerOrder = wasByNumber && migrations.toSorted((a, b) => compareNames(a.name, b.name));
  if (migrations.length > 0) return { migrations, ignored, formerOrder, history };
  const lines = [`${directory} has no .sql files to apply`, ...describeIgnored(ignored)];
  throw new UsageError(lines.join('; '));
}

/** Lists the ignored files, in one line for each reason. */
export function describeIgnored(ignored: readonly IgnoredFile[]): string[] {
  return [...new Set(ignored.map(({ reason }) => reason))].map((reason) => {
    const names = ignored.filter((file) => file.reason === reason).map(({ name }) => name);
    return `ignoring ${reason}: ${names.join(', ')}`;
  });
}

/** Lists the files under `directory`/`prefix`. It follows links only at the top, so it ends. */
async function pathsIn(directory: string, prefix: string): Promise<string[]> {
  const paths: string[] = [];
  for (const entry of await readdir(join(directory, prefix), { withFileTypes: true })) {
    if (skippedEntry.test(entry.name)) continue;
    const path = prefix + entry.name;
    if (entry.isDirectory()) paths.push(...(await pathsIn(directory, `${path}/`)));
    else if (entry.isSymbolicLink() && prefix === '')
      paths.push(...(await pathsIn(directory, `${path}/`).catch(() => [path])));
    else paths.push(path);
  }
  return paths;
}

function journalOf(text: string, files: readonly MigrationFile[]): Map<string, string> {
  const journal = new Map<string, string>();
  for (const { tag, when } of entriesOf(text)) {
    const name = `${tag}.sql`.normalize();
    if (journal.has(name))
      throw new UsageError(`${journalName} lists ${name} twice: remove one entry`);
    if (!files.some((file) => file.name === name))
      throw new UsageError(
        `${journalName} lists ${name}, which is missing: restore the file, or remove its entry`,
      );
    journal.set(name, String(when));
  }
  return journal;
}

function entriesOf(journal: string): { tag: string; when: unknown }[] {
  let problem = 'it needs "entries", each with a "tag"';
  try {
    const entries: unknown = JSON.parse(journal)?.entries;
    if (Array.isArray(entries) && entries.every((entry) => typeof entry?.tag === 'string'))
      return entries;
  } catch (error) {
    problem = (error as SyntaxError).message.replace(/\s+/g, ' ');
  }
  throw new UsageError(
    `${journalName} is damaged (${problem}): repair it, or remove it to apply all files by name`,
  );
}

function unreadable(cause: Error): never {
  throw new UnreadableMigrations(cause);
}
