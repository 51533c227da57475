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
import { compareNames, flywayName, isCode, isTest, refusalsByName } from './migration-names.ts';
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
}

/** The files that a layout takes for migrations, in order, and why it leaves out any other. */
interface Selection {
  readonly files: readonly MigrationFile[];
  /** Why the name of a file keeps it from running. */
  readonly refusals?: ReadonlyMap<string, string>;
  readonly reasonFor: (name: string) => string;
}

const journalName = 'meta/_journal.json';
const downName = /[./]down\.sql$/i;
/** A file at the top, or the file of a migration that has its own folder, as with Prisma and Diesel. */
const migrationPlace = /^[^/]+$|^[^/]+\/(migration|up)(\.down)?\.sql$/i;
const skippedEntry = /^(\.|node_modules$|lost\+found$)/;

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
  const selection = paths.includes(journalName)
    ? byJournal(
        files,
        await readFile(join(directory, journalName)).then(textOfFile).catch(unreadable),
      )
    : byNames(files);
  const migrations: Migration[] = [];
  for (const file of selection.files)
    migrations.push(await migrationOf(file, selection.refusals?.get(file.name)));
  const selected = new Set(migrations.map(({ name }) => name));
  const hashes = new Map(files.map(({ hash, name }) => [name, hash]));
  const ignored = sqlPaths
    .map((path) => path.normalize())
    .filter((name) => !selected.has(name))
    .sort(compareNames)
    .map((name) => ({ name, hash: hashes.get(name), reason: selection.reasonFor(name) }));
  if (migrations.length > 0) return { migrations, ignored };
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

function byJournal(files: readonly MigrationFile[], journal: string): Selection {
  const unlisted = new Map(files.map((file) => [file.name, file]));
  const listed = tagsOf(journal).map((tag) => {
    const name = `${tag}.sql`.normalize();
    const file = unlisted.get(name);
    if (file !== undefined && unlisted.delete(name)) return file;
    throw new UsageError(
      files.some((one) => one.name === name)
        ? `${journalName} lists ${name} twice: remove one entry`
        : `${journalName} lists ${name}, which is missing: restore the file, or remove its entry`,
    );
  });
  return { files: listed, reasonFor: () => `what ${journalName} does not list` };
}

function tagsOf(journal: string): string[] {
  let problem = 'it needs "entries", each with a "tag"';
  try {
    const entries: unknown = JSON.parse(journal)?.entries;
    if (Array.isArray(entries) && entries.every((entry) => typeof entry?.tag === 'string'))
      return entries.map(({ tag }) => tag);
  } catch (error) {
    problem = (error as SyntaxError).message.replace(/\s+/g, ' ');
  }
  throw new UsageError(
    `${journalName} is damaged (${problem}): repair it, or remove it to apply all files by name`,
  );
}

function byNames(files: readonly MigrationFile[]): Selection {
  const isNumbered = (name: string): boolean => /^\d/.test(name);
  const forward = files.filter(({ name }) => !downName.test(name));
  const tool = forward.find((file) => file.tool !== undefined && isNumbered(file.name))?.tool;
  const needsNumber = tool === 'dbmate' || tool === 'goose';
  const selected = forward.filter(({ name }) =>
    isCode(name)
      ? tool === undefined || (tool === 'goose' && name.endsWith('.go'))
      : !needsNumber || isNumbered(name),
  );
  // dbmate compares names as text. It requires both markers in every file, so no other folder is its own.
  if (selected.every((file) => file.tool === 'dbmate' && file.mentionsDown))
    selected.sort((a, b) => Number(a.name > b.name) - Number(a.name < b.name));
  return {
    files: selected,
    refusals: refusalsByName(selected.map(({ name }) => name)),
    reasonFor: (name) => {
      if (downName.test(name)) return 'down files';
      return name.includes('/') ? 'files in subfolders' : `files without a number, as ${tool} does`;
    },
  };
}

function unreadable(cause: Error): never {
  throw new UnreadableMigrations(cause);
}
