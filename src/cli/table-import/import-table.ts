import { isUncertain } from '../../admin/leader-access.ts';
import { Failure, UsageError } from '../../base/errors.ts';
import { quotedName } from '../../base/sql-names.ts';
import { counted } from '../../base/trace.ts';
import type { DatabaseConnection } from '../../client/internal.ts';
import { disablePretenuring } from '../../runtime/process/memory-policy/heap-options.ts';
import { ClientError } from '../../wire/client-error.ts';
import { errorOfSignal } from '../../wire/deadline.ts';
import { ProgressBar } from '../output/progress.ts';
import { say, type Terminal } from '../output/terminal.ts';
import { csvTable } from './csv-table.ts';
import { showDryRun } from './dry-run.ts';
import { ExistingTable } from './existing-table.ts';
import { ForeignKeys } from './foreign-keys.ts';
import { jsonTable } from './json-table.ts';
import { withBlobColumns } from './new-blob-columns.ts';
import { countIfReplacing } from './replaced-rows.ts';
import { RefusedRows, RowInserter } from './row-inserter.ts';
import { SourceFile } from './source-file.ts';
import { SourceText } from './source-text.ts';
import {
  badLine,
  type Extent,
  type FileTable,
  MisleadingSample,
  type TableOptions,
} from './table.ts';

/**
 * The statements that begin, commit and undo a load, either as its own transaction or inside an
 * open one.
 */
const ownTransaction = { begin: 'BEGIN EXCLUSIVE', commit: 'COMMIT', undo: 'ROLLBACK' };
const savepoint = {
  begin: 'SAVEPOINT dqlited_import',
  commit: 'RELEASE dqlited_import',
  undo: 'ROLLBACK TO dqlited_import; RELEASE dqlited_import',
};

/** SQLITE_CONSTRAINT_CHECK and SQLITE_CONSTRAINT_FOREIGNKEY. */
const valueConstraints: ReadonlySet<number> = new Set([275, 787]);

/**
 * Atomically loads a CSV, TSV, JSON or JSON Lines file into a table, creating the table if
 * necessary, and reports what it detected. If the connection has an open transaction, it stays
 * open.
 * @param path "-" for stdin
 * @throws UsageError if the file is ambiguous, or Failure with the line of a bad row
 */
export async function importTable(
  terminal: Terminal,
  path: string,
  options: TableOptions,
  connection: DatabaseConnection,
  signal: AbortSignal | undefined,
): Promise<void> {
  await withSourceFile(terminal, path, (file) =>
    loadTable(terminal, file, options, connection, signal),
  );
}

/** Opens a file so that `work` can call `loadTable` on it repeatedly. */
export async function withSourceFile(
  terminal: Terminal,
  path: string,
  work: (file: SourceFile) => Promise<void>,
): Promise<void> {
  const bar = new ProgressBar(terminal, 'reading');
  const file = await SourceFile.open(path, terminal.in, (bytes) =>
    bar.show(bytes, undefined),
  ).finally(() => bar.end());
  try {
    await work(file);
  } finally {
    file.close();
  }
}

/**
 * Like `importTable`, for a file that is already open. If it throws a ClientError, nothing was
 * loaded.
 */
export async function loadTable(
  terminal: Terminal,
  file: SourceFile,
  options: TableOptions,
  connection: DatabaseConnection,
  signal: AbortSignal | undefined,
): Promise<void> {
  refuseContradictions(options);
  disablePretenuring();
  const bar = new ProgressBar(terminal, options.table);
  file.onRead = (bytes) => {
    if (signal?.aborted) throw errorOfSignal(signal);
    bar.show(bytes, file.sizeBytes);
  };
  const source = new SourceText(file, options.encoding);
  const found = await ExistingTable.find(connection, options.table, signal);
  const existing =
    options.convert === false
      ? found?.withoutConversion(found.columns.map(({ name }) => name))
      : found;
  const load = new TableLoad(source, options, existing, connection, signal);
  const findings = (table: FileTable): string =>
    `${file.name}: ${[...(file.isGzipped ? ['gzip'] : []), source.encoding, ...table.findings].join(', ')}`;
  if (options.dryRun) {
    try {
      const table = await load.read('all');
      const target = { name: options.table, existing };
      return await showDryRun(terminal, table, target, findings(table), () => bar.end());
    } finally {
      bar.end();
    }
  }
  const { inserted, read, replaced } = await load.run().finally(() => {
    bar.end();
    if (load.table !== undefined) say(terminal, findings(load.table));
  });
  if (existing === undefined) {
    const columns = load.table?.columns.map(({ name, type }) => `${name} ${type}`.trimEnd());
    say(terminal, `created ${options.table} (${columns?.join(', ')})`);
  }
  for (const name of load.unconverted) {
    say(terminal, `${name} was stored as written, because the table rejects the converted values`);
  }
  for (const line of load.table?.report() ?? []) say(terminal, line);
  const ignored =
    inserted < read
      ? `; triggers or conflict clauses handled or ignored another ${counted(read - inserted, 'row')}`
      : '';
  const removed =
    replaced > 0
      ? `; ON CONFLICT REPLACE removed ${counted(replaced, 'row')}, so the table grew by ${inserted - replaced}`
      : '';
  say(terminal, `loaded ${counted(inserted, 'row')} into ${options.table}${ignored}${removed}`);
}

function refuseContradictions(options: TableOptions): void {
  const { blobs, convert, decimal, delimiter, quote, thousands } = options;
  if (convert === false && blobs !== undefined && blobs !== 'text') {
    throw new UsageError(`--no-convert cannot be combined with --blobs ${blobs}`);
  }
  if (decimal !== undefined && decimal === thousands) {
    throw new UsageError('--decimal and --thousands must be different marks');
  }
  if (quote !== undefined && quote !== 'none' && quote === delimiter) {
    throw new UsageError('--delimiter and --quote must be different characters');
  }
}

/** `replaced` counts the rows, old or new, that were replaced by a later row with the same key. */
type LoadCounts = RowInserter['counts'] & { readonly replaced: number };

/** Loads one file, making several attempts if necessary. */
class TableLoad {
  /** Undefined until the file's columns are known. */
  table: FileTable | undefined;
  /** The columns whose constraints reject converted values. */
  readonly unconverted: string[] = [];
  readonly #source: SourceText;
  readonly #options: TableOptions;
  readonly #existing: ExistingTable | undefined;
  readonly #connection: DatabaseConnection;
  readonly #signal: AbortSignal | undefined;

  constructor(
    source: SourceText,
    options: TableOptions,
    existing: ExistingTable | undefined,
    connection: DatabaseConnection,
    signal: AbortSignal | undefined,
  ) {
    this.#source = source;
    this.#options = options;
    this.#existing = existing;
    this.#connection = connection;
    this.#signal = signal;
  }

  /**
   * Loads the file. Column types are inferred from a sample, so most files are read only once. If
   * the sample turns out to be misleading, the load starts over with a full scan, so sampling never
   * changes the result.
   */
  async run(): Promise<LoadCounts> {
    for (const extent of ['sample', 'all'] as const) {
      try {
        this.table = undefined;
        this.table = await this.read(extent);
        return await this.#load(this.table, undefined);
      } catch (error) {
        if (!(error instanceof MisleadingSample)) throw error;
      }
    }
    throw new Failure(`${this.#source.name} changed while it was being read; nothing was loaded`);
  }

  /** Detects the format, the columns and their types. */
  async read(extent: Extent): Promise<FileTable> {
    const table = await this.#parse(extent);
    return this.#existing === undefined ? withBlobColumns(table, this.#options) : table;
  }

  async #parse(extent: Extent): Promise<FileTable> {
    const { delimiter, format, quote } = this.#options;
    const { text } = await this.#source.start(1);
    const named = format ?? ((delimiter ?? quote) === undefined ? undefined : 'csv');
    const looksLikeJson =
      /^\s*(\{\s*["}]|\[\s*[[{\]"])/.test(text) || /\.(nd)?jsonl?(\.gz)?$/i.test(this.#source.name);
    const existing = this.#existing?.withoutConversion(this.unconverted);
    if (!(named?.startsWith('json') ?? looksLikeJson))
      return csvTable(this.#source, this.#options, existing, extent);
    const mayBeWrapped = format !== 'jsonl' && !/^\s*\[/.test(text);
    return jsonTable(this.#source, mayBeWrapped, this.#options, existing, extent);
  }

  /**
   * Makes one attempt to load the file's rows.
   * @param suspects the batch of rows that the server rejected in the previous attempt. If it is
   * given, this attempt only locates the offending row and commits nothing
   */
  async #load(table: FileTable, suspects: RefusedRows | undefined): Promise<LoadCounts> {
    const columns = table.columns.map(({ name }) => ({
      name,
      hasDefault: this.#existing?.find(name)?.hasDefault === true,
    }));
    const inserter = new RowInserter({
      connection: this.#connection,
      signal: this.#signal,
      table: this.#options.table,
      columns,
      suspects,
    });
    const transaction = await this.#begin();
    try {
      if (this.#existing === undefined) await this.#create(table);
      const keys = await ForeignKeys.of(this.#connection, this.#options.table, this.#signal);
      // Defer the foreign key checks, because a row may refer to a later row of the same file.
      if (keys.refersToItself) await this.#exec('PRAGMA defer_foreign_keys=ON');
      const count = (): Promise<number | undefined> =>
        countIfReplacing(this.#connection, this.#options.table, this.#signal);
      const before = this.#existing && (await count());
      await insertAll(table, inserter, suspects);
      const replaced =
        before === undefined ? 0 : before + inserter.counts.inserted - ((await count()) ?? 0);
      // Releasing a savepoint doesn't check deferred keys, so check them here.
      if (keys.refersToItself && transaction === savepoint)
        await keys.check(table, this.#source.name);
      await this.#commit(transaction.commit).catch(async (error: unknown) => {
        // A COMMIT that fails on a foreign key leaves the transaction open, so the inserted rows
        // can still be searched for the offending line.
        const isViolation = error instanceof ClientError && /^FOREIGN KEY/.test(error.message);
        if (isViolation) await keys.check(table, this.#source.name);
        throw error;
      });
      return { ...inserter.counts, replaced };
    } catch (error) {
      // The rollback may fail, because the original error may already have ended the transaction or
      // closed the connection.
      const isUndone = await this.#connection.exec(transaction.undo, []).then(
        () => true,
        () => false,
      );
      if (!(error instanceof RefusedRows)) throw error;
      const mayRepeat = isUndone || transaction === ownTransaction;
      if (error.count > 1 && suspects === undefined && mayRepeat) return this.#load(table, error);
      if (error.count === 1 && mayRepeat && this.#stopConverting(table, error)) return this.run();
      const where = error.count > 1 ? ` (in one of the ${error.count} rows from there on)` : '';
      throw badLine(this.#source.name, error.line, `${error.message}${where}`);
    }
  }

  /**
   * The schema overrules a declared type, as in `BOOLEAN CHECK (active IN ('Y', 'N'))`: a column
   * whose very first converted value is rejected takes its values as written. A duplicate key does
   * not count, because another spelling would merely hide the duplicate.
   * @returns true if another attempt would send different values
   */
  #stopConverting(table: FileTable, { cause, line }: RefusedRows): boolean {
    if (!(cause instanceof ClientError && valueConstraints.has(cause.wire ?? 0))) return false;
    const converted = table
      .firstConvertedIn(line)
      .filter(
        (name) => this.#options.blobs === undefined || this.#existing?.find(name)?.kind !== 'blob',
      );
    const words = new Set(cause.message.split(/[^\p{L}\p{N}_]+/u));
    const named = table.columns.map(({ name }) => name).filter((name) => words.has(name));
    // A constraint on several columns judges the row, not the spelling of one value.
    if (named.length > 1) return false;
    const suspects = converted.filter((name) => named.length === 0 || named.includes(name));
    this.unconverted.push(...suspects);
    return suspects.length > 0;
  }

  async #begin(): Promise<typeof ownTransaction> {
    try {
      await this.#exec(ownTransaction.begin);
      return ownTransaction;
    } catch (error) {
      if (!(error instanceof ClientError && /within a transaction/.test(error.message)))
        throw error;
      await this.#exec(savepoint.begin);
      return savepoint;
    }
  }

  async #create({ columns }: FileTable): Promise<void> {
    const definitions = columns.map(({ name, type }) => `${quotedName(name)} ${type}`.trimEnd());
    await this.#exec(`CREATE TABLE ${quotedName(this.#options.table)} (${definitions.join(', ')})`);
  }

  async #commit(sql: string): Promise<void> {
    try {
      await this.#exec(sql);
    } catch (error) {
      if (!isUncertain(error)) throw error;
      throw new Failure(
        `the commit got no response (${(error as Error).message}): ${this.#options.table} has either all rows or none of them, so check before you retry`,
      );
    }
  }

  #exec(sql: string): Promise<unknown> {
    return this.#connection.exec(sql, [], this.#signal);
  }
}

/** Inserts all rows. The connection is idle afterwards, even after a failure. */
async function insertAll(
  table: FileTable,
  inserter: RowInserter,
  suspects: RefusedRows | undefined,
): Promise<void> {
  try {
    for await (const chunk of table.chunks()) {
      await inserter.add(chunk);
      if (suspects !== undefined && inserter.counts.read >= suspects.first + suspects.count) break;
    }
    await inserter.end();
  } finally {
    await inserter.settle();
  }
  if (suspects !== undefined) throw suspects;
}
