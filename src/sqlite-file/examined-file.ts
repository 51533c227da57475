import { hash, randomUUID } from 'node:crypto';
import { existsSync, statSync } from 'node:fs';
import type { Database } from '@sqlite.org/sqlite-wasm';
import { Failure, UsageError } from '../base/errors.ts';
import { labelOf } from '../base/missing-sql.ts';
import { quotedName } from '../base/sql-names.ts';
import { pageBytes } from '../protocol/commands.ts';
import { looksLikeDump } from '../protocol/library-version.ts';
import { isResolvedOnUse, singleQuoted } from '../schema/single-quoted.ts';
import {
  addedFunctionNames,
  addedTableFunctionNames,
} from '../sql-extensions/functions/added-functions.ts';
import { withAddedFunctions } from './added-functions.ts';
import { replaceDefinitions, schemaObjectsIn } from './definitions.ts';
import { describeViolations, violationPattern, withNullsAllowed } from './describe-violations.ts';
import { computedColumns, type DependentIndex, dependentIndexes, isAbout } from './index-needs.ts';
import { convertVectorIndexes, removeRandomRowids } from './libsql-file.ts';
import { type MissingFeature, MissingFeatures } from './missing-features.ts';
import type { OverlayFile } from './overlay-file.ts';
import type { OverlaySqlite } from './overlay-sqlite.ts';
import type { Violation } from './violation.ts';

/**
 * The size of SQLite's page cache. The integrity check looks up every row in every index, which is
 * slower if index pages must be reread. A larger cache would take an import beyond 250 MB.
 */
const cacheKibibytes = 48 * 1024;
/** The offset of the text encoding in the file header. The values 2 and 3 mean UTF-16. */
const encodingAt = 56;
const notADatabase = 26;
const stepsPerCheck = 1000;
/** SQLite's own limit on the findings of an integrity check. */
const usualFindings = 100;

/** Caches the results of `singleQuoted` by the schema's hash, since tenants share a few schemas. */
const requoted = new Map<string, Map<string, string>>();

/** Thrown if SQLite finds that a file is corrupt. */
export class DamagedFile extends Failure {
  readonly finding: string;

  constructor(name: string, finding: string) {
    const orSkip = finding.startsWith('malformed database schema')
      ? '. If its own program can read it, load it with `dqlited import --skip-check`'
      : '';
    const orReindex = / index /.test(finding)
      ? '. If only indexes are damaged, run REINDEX in its own program'
      : '';
    super(
      `SQLite cannot read ${name}, which is damaged (${finding}): copy it again, or import it with --skip-check and save its readable rows with \`dqlited sql DATABASE .dump\`${orSkip}${orReindex}`,
    );
    this.finding = finding;
  }
}

/** A user-supplied file, opened with SQLite. `name` is its path as the user typed it. */
export class ExaminedFile {
  /** Notes for the user about the changes that were needed to make the file usable. */
  readonly conversions: string[] = [];
  /** The warnings of `check` about rows that violate a type or NOT NULL. */
  violations: readonly Violation[] = [];
  /** Whether the file comes straight from a cluster, judging by its header. */
  readonly isDump: boolean;
  readonly #sqlite: OverlaySqlite;
  readonly #name: string;
  readonly #file: OverlayFile;
  readonly #database: Database;
  readonly #features: MissingFeatures;
  #indexes: readonly DependentIndex[] | undefined;

  /**
   * Checkpoints the file's write-ahead log or rolls back its hot journal, and reads the schema. All
   * writes go to a copy-on-write overlay, so the file itself is not modified.
   * @param isImported whether to also convert libSQL-specific features
   * @throws UsageError if the file is not a database that a server can use, or Failure if it is
   * corrupt
   */
  constructor(sqlite: OverlaySqlite, path: string, name: string, isImported = false) {
    this.#sqlite = sqlite;
    this.#name = name;
    const file = sqlite.file(path);
    if (file === undefined || file.state.sizeBytes === 0) {
      throw new UsageError(`${name} is not an SQLite database: it is empty`);
    }
    this.#file = file;
    this.isDump = looksLikeDump(this.#header());
    this.#refuseUtf16();
    this.#database = this.#translatingErrors(() => {
      const database = sqlite.connect(path);
      this.#boundedByFile(database, path, () => {
        if (isImported && !this.#isTruncated())
          this.conversions.push(...removeRandomRowids(database));
        database.exec(`PRAGMA cache_size=-${cacheKibibytes}; PRAGMA wal_checkpoint`);
      });
      return database;
    });
    this.#refuseUtf16();
    if (file.state.sizeBytes < this.#sizeBytes()) throw this.#truncatedError();
    this.#features = this.#translatingErrors(() => new MissingFeatures(sqlite.api, this.#database));
    if (!isImported) return;
    // It is safe to rebuild the vector indexes here, although plain SQLite only has a stub for
    // libsql_vector_idx. The stub returns NULL, and so does the servers' real function, so the
    // index keys are the same.
    this.#translatingErrors(() => {
      this.conversions.push(...convertVectorIndexes(this.#database));
      this.#database.exec('PRAGMA wal_checkpoint');
    });
  }

  /**
   * Gives the double-quoted strings of views and triggers single quotes, so that they work on
   * connections that allow no such strings. Those of tables and indexes work there anyway.
   */
  async requote(): Promise<void> {
    const objects = this.#translatingErrors(() => schemaObjectsIn(this.#database));
    const key = hash('sha256', JSON.stringify(objects));
    const replacements = requoted.get(key) ?? (await singleQuoted(objects, isResolvedOnUse));
    requoted.set(key, replacements);
    const changed = this.#translatingErrors(() => replaceDefinitions(this.#database, replacements));
    this.conversions.push(
      ...changed.map((one) => `the double-quoted strings of the ${one} now have single quotes`),
    );
  }

  get indexes(): readonly DependentIndex[] {
    this.#indexes ??= this.#translatingErrors(() => dependentIndexes(this.#database));
    return this.#indexes;
  }

  /** The features that the schema needs, and that a server lacks unless its operator adds them. */
  get missing(): MissingFeature[] {
    return this.#features.all.filter((feature) => !isAddedByServers(feature));
  }

  /** The features that the schema needs, and that the servers provide but plain SQLite does not. */
  get added(): MissingFeature[] {
    return this.#features.all.filter(isAddedByServers);
  }

  /**
   * The file and its page count, or undefined if its page size is not the one that the servers
   * require.
   */
  get image(): { file: OverlayFile; pageCount: number } | undefined {
    if (this.#pragma('page_size') !== pageBytes) return undefined;
    return { file: this.#file, pageCount: this.#pragma('page_count') };
  }

  /**
   * Runs SQLite's integrity check, and returns a description of each part that it had to skip. A row
   * that violates a type, NOT NULL or CHECK does not count as corruption.
   * @param isQuick only count index entries, instead of comparing them with the rows
   * @param replaced the definitions that differ on the servers. See `labelOf`
   * @param isOurs true if the other functions that dqlited adds are known to have built the indexes
   * @throws Failure
   */
  check(isQuick: boolean, replaced: readonly string[] = [], isOurs = false): string[] {
    const computed = this.added.filter(
      ({ kind, name }) => isOurs && kind === 'function' && !replaced.includes(labelOf(kind, name)),
    );
    const all = this.#features.all.filter((one) => !computed.includes(one));
    const unknown = new Set([...replaced, ...all.map(({ kind, name }) => labelOf(kind, name))]);
    const lacking = (needs: readonly string[]): string[] => needs.filter((one) => unknown.has(one));
    const isUnknown = ({ needs }: { needs: readonly string[] }): boolean =>
      lacking(needs).length > 0;
    // Stubs and replaced definitions compute other values, so findings about these mean nothing.
    const indexes = this.indexes.filter(isUnknown);
    const columns = this.#translatingErrors(() => computedColumns(this.#database)).filter(
      isUnknown,
    );
    const virtual = all.filter(({ isVirtualTable }) => isVirtualTable);
    const isHarmless = (finding: string): boolean =>
      finding === 'ok' ||
      indexes.some((index) => isAbout(finding, index)) ||
      columns.some(({ name }) => finding.endsWith(` value in ${name}`)) ||
      (virtual.length > 0 && finding.startsWith('unable to validate'));
    const violations = new Set<string>();
    const firstDamage = (maxFindings = usualFindings): string | undefined => {
      this.#database.exec('PRAGMA ignore_check_constraints=ON');
      const check = this.#database.prepare(
        `PRAGMA ${isQuick ? 'quick' : 'integrity'}_check(${maxFindings})`,
      );
      let [count, damage]: [number, string?] = [0];
      try {
        for (; check.step(); count++) {
          const finding = String(check.get(0));
          if (isHarmless(finding)) continue;
          if (violationPattern.test(finding)) violations.add(finding);
          else if (violations.size === 0) return finding;
          else damage ??= finding;
        }
      } finally {
        check.finalize();
      }
      // Each row may cause findings that are not damage, and these must not hide one that is.
      return count >= maxFindings && count < 2 ** 31 - 1 ? firstDamage(2 ** 31 - 1) : damage;
    };
    const names = computed.map(({ name }) => name);
    const damage = this.#translatingErrors(() =>
      withAddedFunctions(this.#sqlite.api, this.#database, names, () => {
        const found = firstDamage();
        // The check trusts NOT NULL, and so takes two NULLs in a unique index for duplicates.
        return found && violations.size > 0 ? withNullsAllowed(this.#database, firstDamage) : found;
      }),
    );
    if (this.#file.hasGap) throw this.#truncatedError();
    if (damage !== undefined) {
      throw new DamagedFile(
        this.#name,
        damage.replace(/^\*\*\* .*\n/, '').split('\n')[0] ?? damage,
      );
    }
    this.violations = this.#translatingErrors(() => describeViolations(this.#database, violations));
    const described = (what: string, needs: readonly string[]): string =>
      `${what}, which needs ${lacking(needs).join(' and ')}`;
    return [
      ...indexes
        .filter(({ isTable }) => isTable || !isQuick)
        .map(({ isTable, name, needs, table }) =>
          described(isTable ? `the order of the table ${table}` : `the index ${name}`, needs),
        ),
      ...columns.map(({ name, needs }) => described(`the column ${name}`, needs)),
      ...virtual.map(({ kind, name, table }) =>
        described(`the virtual table ${table}`, [labelOf(kind, name)]),
      ),
    ];
  }

  /**
   * Creates a copy with the page size that the servers require. Uses VACUUM INTO, which preserves
   * rowids, unlike VACUUM.
   */
  rebuild(): { file: OverlayFile; pageCount: number } {
    const path = `/dqlited-${randomUUID()}`;
    const features = this.#features;
    features.hasGuessedOrder = false;
    return this.#translatingErrors(() => {
      this.#database.exec(`PRAGMA page_size=${pageBytes}; VACUUM INTO '${path}'`);
      if (features.hasGuessedOrder) {
        throw new Failure(
          `${this.#name} needs pages of ${pageBytes} bytes, and its indexes cannot be rebuilt without their collation: run "PRAGMA page_size=${pageBytes}; VACUUM INTO 'copy.db'" in the program that has it`,
        );
      }
      this.#database.exec(`ATTACH '${path}' AS copy`);
      this.#compareRows();
      const file = this.#sqlite.file(path) as OverlayFile;
      return { file, pageCount: file.state.sizeBytes / pageBytes };
    });
  }

  /**
   * Verifies that each table in the copy has the same row count and sum of rowids as the original.
   */
  #compareRows(): void {
    const database = this.#database;
    const tables = database.selectArrays(
      "SELECT name, wr FROM pragma_table_list WHERE schema = 'main' AND type IN ('table', 'shadow') AND name <> 'sqlite_schema'",
    );
    for (const [table, withoutRowid] of tables) {
      const sums = withoutRowid === 0 ? "count(*) || ' ' || total(_rowid_)" : 'count(*)';
      const [before, after] = ['main', 'copy'].map((schema) =>
        database.selectValue(
          `SELECT ${sums} FROM ${schema}.${quotedName(String(table))} NOT INDEXED`,
        ),
      );
      if (before !== after) {
        throw new Failure(`the rows of ${table} in ${this.#name} have changed with the page size`);
      }
    }
  }

  /**
   * Limits `readSchema` to two VM steps per byte of the database, which is plenty for a valid
   * schema. SQLite does not notice b-tree pages with several parents, which can yield endless rows.
   */
  #boundedByFile(database: Database, path: string, readSchema: () => void): void {
    const { capi } = this.#sqlite.api;
    const walBytes = existsSync(`${path}-wal`) ? statSync(`${path}-wal`).size : 0;
    let stepsLeft = 2 * (this.#file.state.sizeBytes + walBytes);
    const stops = (): number => {
      stepsLeft -= stepsPerCheck;
      return Number(stepsLeft < 0);
    };
    capi.sqlite3_progress_handler(database, stepsPerCheck, stops, 0);
    try {
      readSchema();
    } catch (error) {
      if (stepsLeft >= 0) throw error;
    } finally {
      capi.sqlite3_progress_handler(database, 0, 0, 0);
    }
    if (stepsLeft < 0) throw new DamagedFile(this.#name, 'its schema is larger than the file');
  }

  #pragma(name: string): number {
    return this.#translatingErrors(() => Number(this.#database.selectValue(`PRAGMA ${name}`)));
  }

  #sizeBytes(): number {
    return this.#pragma('page_count') * this.#pragma('page_size');
  }

  #header(): Buffer {
    const header = Buffer.alloc(100);
    this.#file.read(header, 0);
    return header;
  }

  #refuseUtf16(): void {
    if (![2, 3].includes(this.#header().readUInt32BE(encodingAt))) return;
    throw new UsageError(
      `${this.#name} is encoded in UTF-16: load it as SQL, with \`sqlite3 ${this.#name} .dump | dqlited sql NAME\``,
    );
  }

  #translatingErrors<T>(work: () => T): T {
    try {
      return work();
    } catch (error) {
      if (this.#sqlite.failure !== undefined) throw this.#sqlite.failure;
      if (!(error instanceof this.#sqlite.api.SQLite3Error)) throw error;
      if (error.resultCode === notADatabase) throw this.#otherFormat();
      if (this.#isTruncated()) throw this.#truncatedError();
      throw new DamagedFile(
        this.#name,
        error.message.replace(/^SQLITE_\w+: (sqlite3 result code \d+: )?/, ''),
      );
    }
  }

  /** Whether the file is shorter than its header says. */
  #isTruncated(): boolean {
    const header = this.#header();
    // A page size of 65536 is encoded as 1.
    const pageSize = header.readUInt16BE(16) === 1 ? 65_536 : header.readUInt16BE(16);
    return this.#file.state.sizeBytes < pageSize * header.readUInt32BE(28);
  }

  #otherFormat(): UsageError {
    const isGzip = this.#header().readUInt16BE(0) === 0x1f8b;
    const first = isGzip ? 'unpack a database with gunzip, ' : '';
    return new UsageError(
      `${this.#name} is not an SQLite database, or its header is damaged or encrypted: ${first}for CSV or JSON use \`dqlited import --table NAME\`, and for a file with SQL \`dqlited sql\``,
    );
  }

  #truncatedError(): Failure {
    return new DamagedFile(this.#name, 'the file is truncated');
  }
}

/** Reports whether the servers provide this feature on top of plain SQLite. */
function isAddedByServers({ kind, name }: MissingFeature): boolean {
  if (kind === 'function') return addedFunctionNames.includes(name.toLowerCase());
  return kind === 'module' && addedTableFunctionNames.includes(name.toLowerCase());
}
