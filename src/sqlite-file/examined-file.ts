import { randomUUID } from 'node:crypto';
import type { Database } from '@sqlite.org/sqlite-wasm';
import { Failure, UsageError } from '../base/errors.ts';
import { quotedName } from '../formats/sql-names.ts';
import { pageBytes } from '../protocol/commands.ts';
import { convertVectorIndexes, removeRandomRowids } from './libsql-file.ts';
import { isAddedByServers, type MissingFeature, MissingFeatures } from './missing-features.ts';
import type { OverlayFile } from './overlay-file.ts';
import type { OverlaySqlite } from './overlay-sqlite.ts';

/** SQLite's page cache. The check looks up each row in each index, which is slow when the index is read from the disk again and again. */
const cacheKibibytes = 256 * 1024;
/** The header tells here how texts are encoded: 2 and 3 are UTF-16. */
const encodingAt = 56;
const notADatabase = 26;

/** SQLite has found damage in a file. */
export class DamagedFile extends Failure {
  readonly finding: string;

  constructor(name: string, finding: string) {
    super(
      `SQLite cannot read ${name}, which is damaged (${finding}): copy it again, or save its rows with \`sqlite3 ${name} .recover\``,
    );
    this.finding = finding;
  }
}

/** A user's file that SQLite has opened. `name` is its path as the user has typed it. */
export class ExaminedFile {
  /** What was changed to make a file of libSQL usable, for the user. */
  readonly conversions: string[] = [];
  readonly #sqlite: OverlaySqlite;
  readonly #name: string;
  readonly #file: OverlayFile;
  readonly #database: Database;
  readonly #features: MissingFeatures;

  /**
   * Takes the write-ahead log into the file, or rolls its hot journal back, and reads the schema.
   * @param isImported what only libSQL understands is converted, in the overlay
   * @throws UsageError when it is no database that a server can have, Failure when it is damaged
   */
  constructor(sqlite: OverlaySqlite, path: string, name: string, isImported = false) {
    this.#sqlite = sqlite;
    this.#name = name;
    const file = sqlite.file(path);
    if (file === undefined || file.state.sizeBytes === 0) {
      throw new UsageError(`${name} is not an SQLite database: it is empty`);
    }
    this.#file = file;
    this.#refuseUtf16();
    this.#database = this.#explained(() => {
      const database = sqlite.connect(path);
      if (isImported && !this.#isCutOff()) this.conversions.push(...removeRandomRowids(database));
      database.exec(`PRAGMA cache_size=-${cacheKibibytes}; PRAGMA wal_checkpoint`);
      return database;
    });
    this.#refuseUtf16();
    if (file.state.sizeBytes < this.#sizeBytes()) throw this.#cutOff();
    this.#features = this.#explained(() => new MissingFeatures(sqlite.api, this.#database));
    if (!isImported) return;
    // The stand-in for libsql_vector_idx returns NULL, which is also the key that servers compute.
    this.#explained(() => {
      this.conversions.push(...convertVectorIndexes(this.#database));
      this.#database.exec('PRAGMA wal_checkpoint');
    });
  }

  /** What the schema needs, and the servers lack. */
  get missing(): MissingFeature[] {
    return this.#features.all.filter((feature) => !isAddedByServers(feature));
  }

  /** What the schema needs, and only the servers have. */
  get added(): MissingFeature[] {
    return this.#features.all.filter(isAddedByServers);
  }

  /** The file and its number of pages, if these have the size that servers need. */
  get image(): { file: OverlayFile; pageCount: number } | undefined {
    if (this.#pragma('page_size') !== pageBytes) return undefined;
    return { file: this.#file, pageCount: this.#pragma('page_count') };
  }

  /**
   * Runs SQLite's integrity check. A row that breaks a CHECK constraint is no damage.
   * @param isQuick the entries of indexes are counted, and not compared with the rows
   * @throws Failure
   */
  check(isQuick: boolean): void {
    const kinds = new Set(this.#features.all.map(({ kind }) => kind));
    // Stand-ins give wrong values for indexes and generated columns.
    const hasStandIns = kinds.has('function') || kinds.has('collation');
    const findings = this.#explained(() => {
      this.#database.exec('PRAGMA ignore_check_constraints=ON');
      const pragma = isQuick || hasStandIns ? 'quick_check' : 'integrity_check';
      return this.#database.selectValues(`PRAGMA ${pragma}`).map(String);
    });
    if (this.#file.hasGap) throw this.#cutOff();
    const isHarmless = (finding: string): boolean =>
      finding === 'ok' ||
      (hasStandIns && /^NULL value in |not in PRIMARY KEY order/.test(finding)) ||
      (kinds.has('tokenizer') && finding.startsWith('unable to validate'));
    const damage = findings.find((finding) => !isHarmless(finding));
    if (damage === undefined) return;
    throw new DamagedFile(this.#name, damage.replace(/^\*\*\* .*\n/, '').split('\n')[0] ?? damage);
  }

  /** Makes a copy whose pages have the size that servers need. VACUUM INTO keeps the rowids, and VACUUM does not. */
  rebuild(): { file: OverlayFile; pageCount: number } {
    const path = `/dqlited-${randomUUID()}`;
    const features = this.#features;
    features.hasGuessedOrder = false;
    return this.#explained(() => {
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

  /** Each table of the copy must have the same number of rows, and the same sum of rowids. */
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

  #pragma(name: string): number {
    return this.#explained(() => Number(this.#database.selectValue(`PRAGMA ${name}`)));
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
      `${this.#name} has its texts in UTF-16: load it as SQL, with \`sqlite3 ${this.#name} .dump | dqlited sql NAME\``,
    );
  }

  #explained<T>(work: () => T): T {
    try {
      return work();
    } catch (error) {
      if (this.#sqlite.failure !== undefined) throw this.#sqlite.failure;
      if (!(error instanceof this.#sqlite.api.SQLite3Error)) throw error;
      if (error.resultCode === notADatabase) throw this.#otherFormat();
      if (this.#isCutOff()) throw this.#cutOff();
      throw new DamagedFile(
        this.#name,
        error.message.replace(/^SQLITE_\w+: (sqlite3 result code \d+: )?/, ''),
      );
    }
  }

  /** Whether the file is shorter than its header says. */
  #isCutOff(): boolean {
    const header = this.#header();
    // The page size 65536 is written as 1.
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

  #cutOff(): Failure {
    return new DamagedFile(this.#name, 'the file is cut off');
  }
}
