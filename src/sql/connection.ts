import { assertSession } from '../base/assert.ts';
import { DqliteError } from '../base/errors.ts';
import { endOfBeginConcurrent, firstKeyword, leadingTokens } from '../base/sql-kinds.ts';
import { textOfName } from '../protocol/kinds.ts';
import type { Concurrent, MainFile } from '../vfs/files/main-file.ts';
import type { PagedDatabase, SpeculativeTransaction } from '../vfs/files/paged-database.ts';
import { resultCode } from '../vfs/files/sqlite-codes.ts';
import type { PragmaAnswer } from '../vfs/files/vfs.ts';
import type { TouchedPages } from '../vfs/versions/touched-pages.ts';
import type { Version } from '../vfs/versions/version.ts';
import { alterColumn } from './alter-column.ts';
import { columnChangeOf } from './alter-column-syntax.ts';
import { expandsTooMuch, limitError, outOfMemory } from './connection-errors.ts';
import { type PresentedAnswer, PresentedPragmas } from './connection-pragmas.ts';
import type { Settings } from './connection-settings.ts';
import { applySettings, readState, writeState } from './connection-state.ts';
import { SqliteStatement } from './connection-statement.ts';
import { ConnectionUses } from './connection-uses.ts';
import type {
  ConnectionState,
  Counts,
  InSteps,
  Prepared,
  SqliteTransactionState,
  Statement,
  StopCheck,
} from './engine.ts';
import { briefAllocations, maxAllocations } from './engines/compile-budget.ts';
import type { CoreConnection, Doing, SqliteCore } from './engines/core.ts';
import type { ReplaySeed } from './engines/host.ts';
import { createVectorIndex } from './functions/vector-index.ts';
import { endHiddenStatements, isLikePragma } from './like-pragma.ts';
import { quotedName, runOwn } from './own-sql.ts';
import { ServerStatement } from './server-statement.ts';
import { excessIn } from './statement-text.ts';
import type { TableRowid } from './table-rowid.ts';
import { tableRowid } from './table-rowid.ts';

/** SQLite calls `shouldStop` after so many steps while each step may call a function that takes some microseconds. */
const stepsWhileConfined = 32;

interface CompiledText {
  /** See `SqliteCore.prepare`. */
  readonly pointer: number;
  /** The place behind the statement. */
  readonly tail: number;
}

/** An SQL connection: a `sqlite3 *` with its main file. */
export class SqliteConnection implements CoreConnection {
  readonly core: SqliteCore;
  readonly file: MainFile;
  readonly pointer: number;
  readonly uses = new ConnectionUses(() => !this.autocommit);
  readonly rebuiltTables: string[] = [];
  readonly statements = new Set<Statement>();
  shouldStop: StopCheck | undefined;
  readonly #pragmas = new PresentedPragmas();
  /** This server's answer to the first pragma of the statement that SQLite compiles. */
  #firstAnswer: PresentedAnswer | undefined;
  #schemaEpoch: number;
  /** The schema cookie of the head when SQLite last read the schema. */
  #schemaCookie: number;
  #hasPartialSchema = false;
  #allocations = maxAllocations;
  #confined = false;
  #readOnlyFor: string | undefined;
  #closed = false;

  constructor(core: SqliteCore, file: MainFile, pointer: number) {
    this.core = core;
    this.file = file;
    this.pointer = pointer;
    this.#schemaEpoch = file.database.schemaEpoch;
    this.#schemaCookie = file.database.schemaCookie;
  }

  get database(): PagedDatabase {
    return this.file.database;
  }

  get autocommit(): boolean {
    return this.core.build.api.sqlite3_get_autocommit(this.pointer) !== 0;
  }

  transactionState(of: 'main' | 'any'): SqliteTransactionState {
    return this.core.transactionState(this.pointer, of);
  }

  checkTransaction(expected: 'none' | 'local' | 'concurrent'): void {
    const { file } = this;
    assertSession(
      this.autocommit === (expected === 'none'),
      'SQLite agrees that a transaction is open',
    );
    assertSession(
      file.isConcurrent === (expected === 'concurrent'),
      'the file agrees that it is concurrent',
    );
    if (expected === 'none') {
      assertSession(
        this.transactionState('any') === 'none' && file.idle,
        'no snapshot outlives its transaction',
      );
    } else {
      const isWriting = this.transactionState('main') === 'write';
      assertSession(
        isWriting === (file.transaction !== undefined),
        'SQLite and the file agree about writing',
      );
    }
  }

  get idle(): boolean {
    return this.file.idle;
  }

  get customized(): boolean {
    return this.uses.customized;
  }

  get hasTemporary(): boolean {
    return this.uses.hasTemporary;
  }

  get settings(): Settings {
    const { settings } = this.uses;
    const mayDefer = settings.all.length > 0 && settings.get('defer_foreign_keys') !== undefined;
    // SQLite switches this setting off at the end of each transaction.
    if (mayDefer && this.autocommit && !this.holds('PRAGMA defer_foreign_keys')) {
      settings.delete('defer_foreign_keys');
    }
    return settings.all;
  }

  applySettings(settings: Settings): void {
    applySettings(this, settings);
  }

  get isQueryOnly(): boolean {
    return this.uses.settings.get('query_only') !== undefined && this.holds('PRAGMA query_only');
  }

  get ignoresSchemaErrors(): boolean {
    return this.uses.settings.get('writable_schema') !== undefined;
  }

  get mayHavePartialSchema(): boolean {
    return this.file.hasInterrupted && this.ignoresSchemaErrors;
  }

  discardPartialSchema(): boolean {
    if (!this.mayHavePartialSchema) return false;
    this.file.hasInterrupted = false;
    // The statement has not been reset yet, so `refreshSchema` does the rest.
    this.#hasPartialSchema = true;
    return true;
  }

  /** See `SqliteCore.holds`. */
  holds(sql: string): boolean {
    return this.#forServer(() => this.core.holds(this, sql));
  }

  /** See `PresentedPragmas.answer`. */
  answerPragma(name: string, argument: string | undefined): PragmaAnswer | undefined {
    const answer = this.#pragmas.answer(this.file, name, argument);
    if (this.uses.pragmaCount === 1) this.#firstAnswer = this.#pragmas.answered;
    return answer;
  }

  get stateChanged(): boolean {
    return this.uses.changed;
  }

  readState(): InSteps<ConnectionState> {
    return readState(this);
  }

  writeState(state: ConnectionState): InSteps<void> {
    return writeState(this, state);
  }

  fixSeed(seed = this.core.chance.next()): ReplaySeed {
    this.core.repeat(seed);
    return seed;
  }

  releaseSeed(): void {
    this.core.repeat(undefined);
  }

  get writing(): boolean {
    return this.file.writing;
  }

  get readOnlyFor(): string | undefined {
    return this.#readOnlyFor;
  }

  set readOnlyFor(name: string | undefined) {
    this.#readOnlyFor = name;
    this.file.readOnly = name !== undefined;
  }

  checkWrites(): void {
    if (this.#readOnlyFor !== undefined) throw this.#refusal(this.#readOnlyFor);
  }

  #refusal(name: string): DqliteError {
    return DqliteError.refusal('mayOnlyRead', name, textOfName(this.database.name));
  }

  prepareBriefly(sql: Uint8Array, offset = 0): Prepared | undefined {
    this.#allocations = briefAllocations;
    try {
      return this.prepare(sql, offset);
    } catch (error) {
      if (expandsTooMuch(error)) return undefined;
      throw error;
    } finally {
      this.#allocations = maxAllocations;
    }
  }

  prepare(sql: Uint8Array, offset = 0): Prepared {
    const { file } = this;
    // The first call for an SQL text checks the whole text.
    const excess = offset === 0 ? excessIn(sql) : undefined;
    if (excess !== undefined) throw DqliteError.of('tooDeep', excess);
    this.refreshSchema();
    if (!this.autocommit && isLikePragma(sql, offset)) endHiddenStatements(this);
    // Compile with the schema of the head: most statements run on the head.
    if (file.idle) file.startsOnHead = true;
    let compiled = this.#compile(sql, offset);
    if (compiled.pointer < 0 && this.#hasOldSchema()) compiled = this.#compile(sql, offset);
    if (compiled.pointer < 0 && this.#replacesModule(sql, offset))
      compiled = this.#compile(sql, offset);
    const prepared =
      compiled.pointer < 0
        ? this.#beyondSqlite(sql, offset)
        : this.#prepared(compiled, sql, offset);
    const { statement } = prepared;
    if (statement?.readOnly === false && this.#readOnlyFor !== undefined) {
      statement.finalize();
      this.checkWrites();
    }
    return prepared;
  }

  /** The statement for a text that SQLite has compiled. Some are answered or carried out by this server. */
  #prepared({ pointer, tail }: CompiledText, sql: Uint8Array, offset: number): Prepared {
    if (pointer === 0) return { statement: undefined, tail };
    const { namesVectorIndex, pragmaCount } = this.uses;
    const isPragma = pragmaCount > 0 && firstKeyword(sql, offset) === 'PRAGMA';
    // The pragma of the client is the first one. Others, and those of other statements, come from virtual tables.
    const answer = isPragma ? this.#firstAnswer : undefined;
    const isVectorIndex =
      namesVectorIndex && leadingTokens(sql, 2, offset).join() === 'CREATE,INDEX';
    if (answer === undefined && !isVectorIndex)
      return { statement: new SqliteStatement(this, pointer, isPragma), tail };
    this.core.finalize(pointer);
    const text = Buffer.from(sql.subarray(offset, tail));
    const create = (): void => createVectorIndex(this, text.toString());
    return { statement: new ServerStatement(text, answer ?? create), tail };
  }

  /** The statement for a text that SQLite has refused. @throws DqliteError SQLite's, unless the text is BEGIN CONCURRENT or libSQL's ALTER COLUMN */
  #beyondSqlite(sql: Uint8Array, offset: number): Prepared {
    const failure = this.failure('compile');
    const end = endOfBeginConcurrent(sql, offset);
    if (end !== undefined) {
      // For SQLite it is a plain BEGIN. The executor recognizes it by its text.
      const { pointer } = this.#compile(Buffer.from('BEGIN'), 0);
      if (pointer < 0) throw this.failure('compile');
      const text = Buffer.from(sql.subarray(offset, end));
      return { statement: new SqliteStatement(this, pointer, false, text), tail: end };
    }
    const change = failure.code === 'sqlite' ? columnChangeOf(sql, offset) : undefined;
    if (change === undefined) throw failure;
    const text = Buffer.from(sql.subarray(offset, change.tail));
    return {
      statement: new ServerStatement(text, () => alterColumn(this, change)),
      tail: change.tail,
    };
  }

  #compile(sql: Uint8Array, offset: number): CompiledText {
    const { core } = this;
    const start = core.text.place(sql, offset);
    if (start === 0) throw outOfMemory(core);
    this.#firstAnswer = undefined;
    this.file.hasInterrupted = false;
    this.uses.begin('compile');
    core.compileBudget.begin(this.shouldStop, this.#allocations, sql.length - offset);
    const pointer = core.prepare(this.pointer, start, sql.length - offset + 1);
    if (this.discardPartialSchema()) {
      if (pointer > 0) core.finalize(pointer);
      throw DqliteError.of('interrupted');
    }
    return { pointer, tail: offset + core.tail - start };
  }

  /**
   * Whether SQLite may have compiled with a schema that another connection has changed. From now on it knows the new one. It finds out by itself when
   * something is missing, but not when CREATE finds something that is gone.
   */
  #hasOldSchema(): boolean {
    const before = this.#schemaCookie;
    this.catchUp();
    return before !== this.#schemaCookie;
  }

  /** Whether a DROP TABLE has failed for lack of a module, for which a placeholder stands from now on. */
  #replacesModule(sql: Uint8Array, offset: number): boolean {
    const name = /^no such module: (.+)$/s.exec(this.core.errorMessage(this.pointer))?.[1];
    if (name === undefined) return false;
    const isDrop = leadingTokens(sql, 2, offset).join() === 'DROP,TABLE';
    return isDrop && this.core.placeholder.register(this.pointer, name);
  }

  catchUp(): void {
    const { schemaCookie } = this.database;
    if (schemaCookie === this.#schemaCookie || !this.file.idle) return;
    this.#schemaCookie = schemaCookie;
    this.forgetSchema();
  }

  lastInsertRowid(): bigint {
    return this.core.build.lastInsertRowid(this.pointer);
  }

  counts(): Counts {
    return this.core.counts.read(this.pointer);
  }

  setCounts(counts: Counts): void {
    this.core.counts.write(this.pointer, counts);
  }

  get version(): Version | undefined {
    return this.file.version;
  }

  notePages(touched: TouchedPages | undefined): void {
    this.file.notePages(touched);
  }

  get touched(): TouchedPages | undefined {
    return this.file.touched;
  }

  get concurrent(): Concurrent | undefined {
    return this.file.concurrent;
  }

  beginConcurrent(): void {
    this.file.beginConcurrent();
  }

  continueOnHead(): void {
    this.file.continueOnHead();
  }

  endConcurrent(): void {
    this.file.endConcurrent();
  }

  get violatesForeignKeys(): boolean {
    return this.core.hasDeferredViolations(this.pointer);
  }

  rowidOf(table: string): TableRowid | undefined {
    return this.#forServer(() =>
      tableRowid((pragma) => runOwn(this, `PRAGMA ${pragma}`), quotedName(table)),
    );
  }

  changes(): bigint {
    return this.core.build.changes(this.pointer);
  }

  takeCaptured(): SpeculativeTransaction | undefined {
    return this.file.captured.shift();
  }

  takeDependency(): number {
    const version = this.file.newestRead;
    this.file.newestRead = 0;
    return version;
  }

  get confined(): boolean {
    return this.#confined;
  }

  set confined(confined: boolean) {
    if (confined === this.#confined || this.core.broken) return;
    this.#confined = confined;
    this.core.limitSteps(this, confined);
    if (this.shouldStop !== undefined) {
      this.core.watchProgress(
        this,
        confined ? Math.min(stepsWhileConfined, this.core.stepsPerCheck) : this.core.stepsPerCheck,
      );
    }
  }

  get leavesForPages(): boolean {
    return this.file.leavesForPages;
  }

  set leavesForPages(leaves: boolean) {
    this.file.leavesForPages = leaves;
  }

  takeAbsentSlot(): number {
    const slot = this.file.absentSlot;
    this.file.absentSlot = 0;
    return slot;
  }

  onProgress(shouldStop: StopCheck | undefined): void {
    const hadHandler = this.shouldStop !== undefined;
    this.shouldStop = shouldStop;
    this.file.shouldStop = shouldStop;
    const hasHandler = shouldStop !== undefined;
    if (hadHandler !== hasHandler)
      this.core.watchProgress(this, hasHandler ? this.core.stepsPerCheck : 0);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.core.close(this);
  }

  /**
   * Makes SQLite read the schema again when a schema that it may know was dropped (see `Database.schemaEpoch`). SQLite itself
   * would notice only another schema cookie. But a dropped transaction and a committed one may have set the same cookie.
   */
  refreshSchema(): void {
    if (this.#hasPartialSchema) this.forgetSchema();
    const { schemaEpoch } = this.database;
    if (schemaEpoch === this.#schemaEpoch || !this.file.idle) return;
    this.#schemaEpoch = schemaEpoch;
    this.forgetSchema();
  }

  /** Makes SQLite read the schema again. */
  forgetSchema(): void {
    this.#hasPartialSchema = false;
    const writable = this.uses.settings.get('writable_schema');
    this.#forServer(() => {
      this.core.forgetSchema(this);
      // To forget the schema also ends this setting.
      if (writable !== undefined) this.core.holds(this, writable);
    });
  }

  /** Runs SQL of this server itself: `uses` notes nothing of it. */
  unnoted<Result>(run: () => Result): Result {
    const { paused } = this.uses;
    this.uses.paused = true;
    try {
      return run();
    } finally {
      this.uses.paused = paused;
    }
  }

  /** The same, and the time limit of a client's statement does not stop the SQL. */
  #forServer<Result>(run: () => Result): Result {
    const { shouldStop } = this;
    this.shouldStop = undefined;
    try {
      return this.unnoted(run);
    } finally {
      this.shouldStop = shouldStop;
    }
  }

  /** The error that SQLite reports for its last call. */
  failure(doing: Doing = 'run'): DqliteError {
    const code = this.core.build.api.sqlite3_extended_errcode(this.pointer);
    if (code === resultCode.notLeader) return DqliteError.of('notLeader');
    if (code === resultCode.leadershipLost) return DqliteError.of('leadershipLost');
    if (code === resultCode.readOnly) this.checkWrites();
    const limit = limitError(this, code, doing);
    if (limit !== undefined) return limit;
    const position = this.core.build.api.sqlite3_error_offset(this.pointer);
    const message = this.core.errorMessage(this.pointer);
    return DqliteError.fromSqlite(code, message, position < 0 ? undefined : position);
  }
}
