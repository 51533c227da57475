import { DqliteError } from '../../base/errors.ts';
import type { TransactionControl } from '../../base/sql-kinds.ts';
import type { CoreConnection } from '../engines/core.ts';
import { foreignKeys } from '../foreign-keys.ts';
import { findTable } from '../own-sql.ts';
import { isDeterministic, isFailedConstraint } from '../sqlite-failures.ts';
import type { Binding, ProvisionalDrop, RecordedWrite, SchemaChange } from './schema-log.ts';

/*
 * A table that predates the transaction is a copy only if it is renamed into the original's place,
 * which is not yet known when the original is dropped: it may just as well be an archive. Such a drop
 * therefore runs as in SQLite, but under a savepoint, and the writes that follow are recorded. If the
 * rename comes, the transaction returns to the savepoint, drops the table as a copied one (see
 * table-rebuild.ts), and repeats those writes.
 */

/** A drop becomes final once its record exceeds either limit. */
const maxRecorded = { writes: 1000, bytes: 16 * 1024 ** 2 };

/** A client's statement that writes, or that controls the transaction. */
export interface Write {
  readonly sql: Uint8Array;
  readonly bindings?: readonly Binding[] | undefined;
  readonly control?: TransactionControl | undefined;
  readonly change?: SchemaChange | undefined;
}

/** Returns true if the connection's writes must run through `runRecorded`. */
export function isRecording(connection: CoreConnection): boolean {
  return connection.schemaLog.history.provisional.length > 0 && !connection.autocommit;
}

/** Calls `run` to start a DROP TABLE in a transaction, or any write while `isRecording`. */
export function runRecorded(connection: CoreConnection, write: Write, run: () => boolean): boolean {
  const { schemaLog } = connection;
  const { change, control } = write;
  const released = control?.action === 'release' ? schemaLog.depthOf(control.name) : -1;
  const inside = schemaLog.history.provisional.find(({ depth }) => depth > released);
  if (released > 0 && inside !== undefined) {
    // The RELEASE would end the drop's savepoint too, so move it ahead of the drop.
    const { read, saved, wantsKeys } = schemaLog.history;
    const release = recordOf(connection, write);
    rewrite(connection, inside, (all) => [release, ...all.filter((one) => !one.isControl)]);
    Object.assign(schemaLog.history, { read, saved, wantsKeys });
    return false;
  }
  // A write with RETURNING is still active after its first step, when no savepoint can be released.
  if (isTooLong(schemaLog.history.writes)) end(connection, () => true);
  const drop = change?.action === 'drop' ? begin(connection, change.table) : undefined;
  if (!isRecording(connection)) return run();
  const more = record(connection, write, drop ? () => dropOrDefer(connection, drop, run) : run);
  if (change !== undefined) followChange(connection, change);
  if (connection.autocommit) end(connection, () => true);
  return more;
}

/** Makes the drop of a parent table provisional, if a table has been filled since it was read. */
function begin(connection: CoreConnection, table: string): ProvisionalDrop | undefined {
  const { depth, history } = connection.schemaLog;
  const copies = history.fills
    .filter((fill) => fill.table !== table && fill.read.includes(table))
    .map((fill) => fill.table);
  if (copies.length === 0 || history.copied.includes(table)) return undefined;
  if (!connection.holds('PRAGMA foreign_keys') || foreignKeys(connection, table).length === 0)
    return undefined;
  const drop = { table, copies, depth, before: { ...history } };
  connection.holds(`SAVEPOINT ${savepointOf(drop)}`);
  history.provisional = [...history.provisional, drop];
  return drop;
}

/**
 * A key without an action forbids the drop, and the migration would never reach its rename. If an
 * INSERT has selected from the table, the error is therefore left to COMMIT, and the rename lifts it.
 */
function dropOrDefer(
  connection: CoreConnection,
  drop: ProvisionalDrop,
  run: () => boolean,
): boolean {
  const { history } = connection.schemaLog;
  try {
    try {
      return run();
    } catch (error) {
      const isSelected = history.fills.some(({ selected }) => selected.includes(drop.table));
      if (!isSelected || !isDeterministic(error) || connection.autocommit) throw error;
      history.copied = [...history.copied, drop.table];
      run();
      history.checks = [...history.checks, () => abort(connection, error)];
      return false;
    }
  } catch (error) {
    history.copied = drop.before.copied;
    if (error instanceof DqliteError) end(connection, (one) => one === drop);
    throw error;
  }
}

function record(connection: CoreConnection, write: Write, run: () => boolean): boolean {
  const { history } = connection.schemaLog;
  const { writes } = history;
  const { core } = connection;
  // An SQL thread runs statements without a seed, but a repetition needs the same randomness and time.
  const needsSeed = core.replayableHost.seed === undefined;
  if (needsSeed) core.repeat(core.replayableHost.next());
  const recorded = recordOf(connection, write);
  // A SAVEPOINT must be in the history to which ROLLBACK TO returns.
  history.writes = [...writes, recorded];
  try {
    return run();
  } catch (error) {
    // ON CONFLICT FAIL keeps the changes that came before the error.
    const isPartial = isFailedConstraint(error) && !write.change && !write.control;
    const hasChanged = isPartial && connection.counts().totalChanges > recorded.counts.totalChanges;
    history.writes = hasChanged ? [...writes, { ...recorded, hasFailed: true }] : writes;
    throw error;
  } finally {
    if (needsSeed && !core.broken) core.repeat(undefined);
  }
}

function recordOf(
  connection: CoreConnection,
  { bindings = [], control, sql }: Write,
): RecordedWrite {
  const { copied, read, saved, wantsKeys } = connection.schemaLog.history;
  const sizes = bindings.map(([, , value]) => (value instanceof Uint8Array ? value.length : 8));
  return {
    sql,
    bindings,
    bytes: sizes.reduce((sum, size) => sum + size, sql.length),
    isControl: control !== undefined,
    settings: connection.settings,
    counts: connection.counts(),
    seed: connection.core.replayableHost.seed,
    tables: { copied, read, saved, wantsKeys },
  };
}

function isTooLong(writes: readonly RecordedWrite[]): boolean {
  const total = writes.reduce((sum, { bytes }) => sum + bytes, 0);
  return writes.length > maxRecorded.writes || total > maxRecorded.bytes;
}

/** Turns a drop into a rebuild if a copy has taken the table's place, or ends it if none can. */
function followChange(connection: CoreConnection, { action, newName, table }: SchemaChange): void {
  const { history } = connection.schemaLog;
  if ((action === 'rename' || action === 'drop') && !findTable(connection, table)) {
    const drop = history.provisional.find((one) => one.table === newName);
    if (drop?.copies.includes(table)) {
      const tables = { copied: [...drop.before.copied, drop.table] };
      const asCopied = (write: RecordedWrite, at: number): RecordedWrite =>
        at === 0 ? { ...write, tables: { ...write.tables, ...tables } } : write;
      rewrite(connection, drop, (all) => all.map(asCopied));
      return;
    }
    history.provisional = history.provisional.map((one) => ({
      ...one,
      copies: one.copies.flatMap((copy) => (copy === table ? (newName ?? []) : copy)),
    }));
  }
  end(connection, (drop) => drop.copies.length === 0 || !!findTable(connection, drop.table));
}

function end(connection: CoreConnection, isFinal: (drop: ProvisionalDrop) => boolean): void {
  const { depth, history } = connection.schemaLog;
  const [first] = history.provisional;
  history.provisional = history.provisional.filter((drop) => !isFinal(drop));
  if (history.provisional.length > 0) return;
  history.writes = [];
  // A savepoint makes SQLite keep old pages, but it must outlive those that the client opened later.
  if (first?.depth === depth && !connection.autocommit)
    connection.holds(`RELEASE ${savepointOf(first)}`);
}

/** Undoes a drop and the writes since, and runs the ones that `edit` returns in their place. */
function rewrite(
  connection: CoreConnection,
  drop: ProvisionalDrop,
  edit: (writes: readonly RecordedWrite[]) => readonly RecordedWrite[],
): void {
  const { core, schemaLog, settings } = connection;
  const { seed } = core.replayableHost;
  const counts = connection.counts();
  const writes = edit(schemaLog.history.writes.slice(drop.before.writes.length));
  try {
    // Turning `defer_foreign_keys` off resets SQLite's count of violations. ROLLBACK TO restores it.
    connection.applySettings(writes[0]?.settings ?? settings);
    connection.holds(`ROLLBACK TO ${savepointOf(drop)}`);
    connection.holds(`RELEASE ${savepointOf(drop)}`);
    schemaLog.returnTo(drop);
    for (const write of writes) repeat(connection, write);
  } catch (error) {
    abort(connection, error);
  } finally {
    if (!core.broken) {
      connection.applySettings(settings);
      connection.setCounts(counts);
      core.repeat(seed);
    }
  }
}

function repeat(connection: CoreConnection, write: RecordedWrite): void {
  Object.assign(connection.schemaLog.history, write.tables);
  connection.applySettings(write.settings);
  connection.setCounts(write.counts);
  connection.core.repeat(write.seed);
  const { statement } = connection.prepare(write.sql);
  if (statement === undefined) return;
  try {
    for (const [method, index, value] of write.bindings) statement[method](index, value as never);
    while (statement.step());
    if (write.hasFailed)
      throw DqliteError.of('notRepeated', 'a failed statement succeeded the second time');
  } catch (error) {
    if (!write.hasFailed || !isFailedConstraint(error) || connection.autocommit) throw error;
  } finally {
    statement.finalize();
  }
  connection.session.onReplayed?.();
}

/** Rolls back a transaction that no longer holds what its client has been told, and throws. */
function abort(connection: CoreConnection, error: unknown): never {
  if (!connection.core.broken && !connection.autocommit) connection.holds('ROLLBACK');
  throw error;
}

function savepointOf({ before }: ProvisionalDrop): string {
  return `dqlited_drop_${before.writes.length}`;
}
