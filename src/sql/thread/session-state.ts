import { finish } from '../../base/finish.ts';
import { addPlanned, ConnectionSession } from '../connection-session.ts';
import { outlastsTransaction, type Settings } from '../connection-settings.ts';
import type { Connection, ConnectionState, Counts, DropReport, InSteps } from '../engine.ts';

/**
 * All that passes between a session's own connection and the one that stands in for it on an SQL
 * thread, in either direction. A part is left out if the receiver already has it.
 */
export interface SessionState {
  counts: Counts;
  /** The rules and the temporary databases. */
  connection?: ConnectionState;
  /** See `Connection.readOnlyFor`. */
  readOnlyFor?: string;
  /** See `ConnectionSession`. */
  isMaintenance?: true;
  lacksPages?: true;
  isDqliteDriver?: true;
  plannedTables?: readonly string[];
  hasAnalyzed?: boolean;
  statisticsEpoch?: number;
  dataVersionBase?: number;
  /** From a thread, the settings that the session has after the job. */
  settings?: Settings;
  /** From a thread, what the job has added to the connection's lists of the same names. */
  insertedTables?: readonly string[];
  dropReports?: readonly DropReport[];
}

/** Captures what a thread needs to stand in for the session's connection. */
export function captureSession(
  { readOnlyFor, session: own }: Connection,
  connection: ConnectionState,
  counts: Counts,
): SessionState {
  const { dataVersionBase, isMaintenance, plannedTables, statisticsEpoch } = own;
  const session: SessionState = { counts, connection, statisticsEpoch, dataVersionBase };
  if (readOnlyFor !== undefined) session.readOnlyFor = readOnlyFor;
  if (isMaintenance) session.isMaintenance = true;
  if (own.lacksPages?.() === true) session.lacksPages = true;
  if (own.isDqliteDriver) session.isDqliteDriver = true;
  if (plannedTables.size > 0) session.plannedTables = [...plannedTables];
  return session;
}

/** Makes a thread's connection stand in for the session's, but with the given settings. */
export function restoreSession(to: Connection, session: SessionState, settings: Settings): void {
  const { connection, dataVersionBase = 0, plannedTables, statisticsEpoch = 0 } = session;
  to.session = Object.assign(new ConnectionSession(), {
    plannedTables: new Set(plannedTables),
    isMaintenance: session.isMaintenance === true,
    lacksPages: () => session.lacksPages === true,
    isDqliteDriver: session.isDqliteDriver === true,
    statisticsEpoch,
    dataVersionBase,
  } satisfies Partial<ConnectionSession>);
  if (connection !== undefined) finish(to.writeState({ ...connection, settings }));
  to.readOnlyFor = session.readOnlyFor;
}

/**
 * Captures the effects of a job that has succeeded.
 * @param plannedBefore the number of planned tables before the job
 * @param mayHaveChanged false if the job cannot have changed the rules or the temporary databases
 */
export function captureEffects(
  from: Connection,
  plannedBefore: number,
  mayHaveChanged: boolean,
): SessionState {
  const { dropReports, hasAnalyzed, insertedTables, plannedTables } = from.session;
  const session: SessionState = { counts: from.counts() };
  if (mayHaveChanged && from.stateChanged) session.connection = finish(from.readState());
  if (plannedTables.size !== plannedBefore) session.plannedTables = [...plannedTables];
  if (hasAnalyzed) session.hasAnalyzed = true;
  if (insertedTables.size > 0) session.insertedTables = [...insertedTables];
  if (dropReports.length > 0) session.dropReports = dropReports.splice(0);
  return session;
}

/**
 * Adds the settings, which outlast even a failure. A thread does not reply to a rollback, so the
 * session gets them after every job, except for one that the open transaction's end would reset.
 */
export function addSettings(session: SessionState, from: Connection): void {
  const { autocommit, settings } = from;
  if (settings.length > 0)
    session.settings = autocommit ? settings : settings.filter(outlastsTransaction);
}

/** Applies a job's effects to the session's own connection. */
export function* adoptEffects(to: Connection, session: SessionState): InSteps<void> {
  const { connection, counts, dropReports, plannedTables, settings = [] } = session;
  to.setCounts(counts);
  if (dropReports !== undefined) to.session.dropReports.push(...dropReports);
  if (plannedTables !== undefined) addPlanned(to.session, plannedTables);
  if (session.hasAnalyzed === true) {
    to.session.hasAnalyzed = true;
    to.expireStatistics();
  }
  if (connection !== undefined) yield* to.writeState(connection);
  to.applySettings(settings.filter(outlastsTransaction));
  if (to.autocommit) to.defersForeignKeys = !settings.every(outlastsTransaction);
}
