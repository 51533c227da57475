import type { MigrationFile } from './migration-files.ts';
import type { MarkerTool } from './migration-markers.ts';
import {
  compareNames,
  compareText,
  isCode,
  isDown,
  refusalsByName,
  refusalsByNumbering,
  refusalsOf,
} from './migration-names.ts';

/** What a folder shows of the tool that it was written for. */
export interface Contents {
  readonly paths: readonly string[];
  /** The files that some layout takes for migrations. */
  readonly files: readonly MigrationFile[];
  /** The `when` of each file in drizzle-kit's journal, in the journal's order. */
  readonly journal: ReadonlyMap<string, string> | undefined;
  /** The files that `atlas.sum` lists. */
  readonly atlasSum: readonly string[] | undefined;
}

/** How one tool treats a folder. */
export interface Layout {
  readonly isRecognized: boolean;
  runs(file: MigrationFile): boolean;
  /** Describes an SQL file that does not run, in the same words as others of its kind. */
  ignores(name: string): string;
  compare(a: string, b: string): number;
  /** Set if release 0.9.0 ordered this layout by number, which a database may have begun to follow. */
  readonly wasByNumber?: true;
  /** Why some of the files that would run must not, keyed by name. */
  refusals?(names: readonly string[]): ReadonlyMap<string, string>;
  /** Set if the tool runs every file from top to bottom, so that a heading is just a comment. */
  readonly runsWhole?: true;
  readonly history?: HistoryTable;
}

/** The table in which a tool records the migrations that it has run. */
export interface HistoryTable {
  readonly table: string;
  /** Selects the key of each migration that the database has, and 1 if it ran to its end. */
  readonly select: string;
  /** The keys under which a file may be recorded. */
  keysOf(name: string): readonly string[];
}

export const journalName = 'meta/_journal.json';
/** The timestamp with which Diesel names a migration, and the files that only it reads. */
const dieselMark = /^\d{4}-\d\d-\d\d-\d{6}[^/]*\/up\.sql$|^[^/]+\/metadata\.toml$|^\.diesel_lock$/;
/** Prisma and drizzle-kit collate names, so `_` precedes the digits. */
const collator = new Intl.Collator('en');

const isForwardAtTop = (name: string): boolean => /^[^/]+\.sql$/i.test(name) && !isDown(name);
const isNumbered = (name: string): boolean => /^\d/.test(name) && isForwardAtTop(name);
const folderOf = (name: string): string => name.replace(/\/.*/, '');
const dieselVersionOf = (name: string): string => folderOf(name).replace(/_.*|-/g, '');

/** Returns the layout of the first tool that recognizes a folder, or else that of no known tool. */
export function layoutOf({ atlasSum, files, journal, paths }: Contents): Layout {
  const tags = [...(journal?.keys() ?? [])];
  const numbered = files.filter(({ name }) => isNumbered(name));
  const marker = numbered.find(({ tool }) => tool !== undefined)?.tool;
  const inSubfolders = (tool: string, file: RegExp, mark: RegExp): Layout => ({
    isRecognized: [file, mark].every((pattern) => paths.some((path) => pattern.test(path))),
    runs: ({ name }) => file.test(name),
    ignores: () => `what ${tool} would not run`,
    compare: (a, b) => collator.compare(folderOf(a), folderOf(b)),
    wasByNumber: true,
    runsWhole: true,
  });
  const withMarkers = (tool: MarkerTool): Layout => ({
    isRecognized: marker === tool,
    runs: ({ name }) => isNumbered(name),
    ignores: (name) =>
      name.includes('/') ? 'files in subfolders' : `files without a number, as ${tool} does`,
    compare: compareNames,
    refusals: refusalsByName,
  });
  const layouts: Layout[] = [
    {
      isRecognized: journal !== undefined,
      runs: ({ name }) => tags.includes(name),
      ignores: () => `what ${journalName} does not list`,
      compare: (a, b) => tags.indexOf(a) - tags.indexOf(b),
      runsWhole: true,
      history: {
        table: '__drizzle_migrations',
        select: 'SELECT created_at, 1 FROM __drizzle_migrations',
        keysOf: (name) => [String(journal?.get(name))],
      },
    },
    {
      ...inSubfolders('Prisma', /\/migration\.sql$/i, /^migration_lock\.toml$/),
      history: {
        table: '_prisma_migrations',
        select: `SELECT migration_name, finished_at NOT NULL FROM _prisma_migrations WHERE rolled_back_at IS NULL`,
        keysOf: (name) => [folderOf(name)],
      },
    },
    {
      ...inSubfolders('drizzle-kit', /\/migration\.sql$/i, /^[^/]+\/snapshot\.json$/),
      history: {
        table: '__drizzle_migrations',
        // The join stands in for the column `name` until Drizzle 1.0 has added it.
        select: `SELECT coalesce(name, strftime('%Y%m%d%H%M%S', created_at / 1000, 'unixepoch')), 1
          FROM __drizzle_migrations NATURAL LEFT JOIN (SELECT NULL AS name)`,
        keysOf: (name) => [folderOf(name), name.slice(0, 14)],
      },
    },
    {
      ...inSubfolders('Diesel', /\/up\.sql$/i, dieselMark),
      compare: (a, b) => compareText(dieselVersionOf(a), dieselVersionOf(b)),
    },
    {
      ...withMarkers('dbmate'),
      // dbmate requires both markers in every file, so it defines no order for any other folder.
      compare: numbered.every(({ mentionsDown, tool }) => tool === 'dbmate' && mentionsDown)
        ? compareText
        : compareNames,
      history: {
        table: 'schema_migrations',
        select: 'SELECT version, 1 FROM schema_migrations',
        keysOf: (name) => [name.replace(/\D.*/, '')],
      },
    },
    {
      ...withMarkers('goose'),
      runs: ({ name }) => isNumbered(name) || (isCode(name) && name.endsWith('.go')),
      history: {
        table: 'goose_db_version',
        // Version 0 stands for the table itself, and older releases add a row when they roll back.
        select: `SELECT version_id, 1 FROM goose_db_version WHERE version_id > 0 AND is_applied
          AND id IN (SELECT max(id) FROM goose_db_version GROUP BY version_id)`,
        keysOf: (name) => [name.replace(/^0+|\D.*/g, '')],
      },
    },
    {
      ...withMarkers('sql-migrate'),
      runs: ({ name, tool }) => isNumbered(name) || (isForwardAtTop(name) && tool === marker),
      ignores: () => 'what sql-migrate would not run',
    },
    {
      // Atlas also keeps a sum in the folders that it writes for golang-migrate and Flyway.
      isRecognized: atlasSum !== undefined && !paths.some((path) => /\.up\.sql$|^V\d/.test(path)),
      runs: ({ name }) => isNumbered(name) || (!isDown(name) && atlasSum?.includes(name) === true),
      ignores: () => 'what Atlas would not run',
      compare: compareText,
      wasByNumber: true,
      refusals: (names) =>
        refusalsOf(
          names.filter((name) => atlasSum?.length && !atlasSum.includes(name)),
          'is not in atlas.sum: run `atlas migrate hash`, or move it out of the folder',
        ),
      runsWhole: true,
    },
  ];
  const plain: Layout = {
    isRecognized: true,
    runs: ({ name }) => !isDown(name),
    ignores: () => 'files in subfolders',
    compare: compareNames,
    refusals: (names) => new Map([...refusalsByNumbering(names), ...refusalsByName(names)]),
  };
  return layouts.find(({ isRecognized }) => isRecognized) ?? plain;
}
