import { DqliteError } from '../../base/errors.ts';
import {
  type DatabaseSettingName,
  problemOfSetting,
  settingsDatabase,
} from '../../protocol/database-settings.ts';
import { textOfName } from '../../protocol/kinds.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import { checkReserved } from '../../replica/internal-databases.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';

/** Responds with a database's settings, reflecting every change acknowledged before the request. */
export function* settings(session: Session, { filename, format }: RequestOf<'settings'>): Steps {
  if (format !== 0n) throw DqliteError.of('badFormatVersion');
  yield* untilProvenLeader(session);
  checkExists(session, filename);
  respond(session, filename);
}

/**
 * Changes one setting of a database, and responds with all its settings once the change is
 * committed.
 */
export function* changeSetting(session: Session, request: RequestOf<'changeSetting'>): Steps {
  const { filename, format, name, value } = request;
  const { machine } = session.shared;
  if (format !== 0n) throw DqliteError.of('badFormatVersion');
  const problem = problemOfSetting(name, value);
  if (problem !== undefined) throw DqliteError.of('badSetting', problem);
  yield* untilProvenLeader(session);
  if (machine.transferring) throw DqliteError.of('notLeader');
  if (machine.refusesWrites) throw DqliteError.of('diskFull');
  checkExists(session, filename);
  checkReserved(machine, settingsDatabase);
  machine.settings.set(filename, name as DatabaseSettingName, value);
  const replica = machine.replicas.get(settingsDatabase);
  if (replica !== undefined && replica.database.speculativeCount > 0) {
    const version = replica.database.headVersion;
    yield* session.task.pause((waiter) => replica.whenCommitted(version, waiter), 'leadershipLost');
  }
  const database = textOfName(filename);
  session.login.audit('cluster changed', { kind: 'setting', database, setting: name, value });
  respond(session, filename);
}

/** @throws DqliteError `notLeader` */
export function* untilProvenLeader(session: Session): Steps {
  const { leaderProof, machine } = session.shared;
  if (machine.leadershipPending) yield* session.untilReady();
  if (machine.leadingTerm !== undefined && !leaderProof.held()) {
    yield* session.task.pause((waiter) => leaderProof.wait(waiter), 'notLeader');
  }
  if (machine.leadingTerm === undefined) throw DqliteError.of('notLeader');
}

function checkExists({ shared }: Session, database: string): void {
  if (!shared.machine.settings.mayHaveSettings(database)) throw DqliteError.of('databaseNotFound');
}

function respond(session: Session, database: string): void {
  const values = session.shared.machine.settings.valuesOf(database);
  const settings = Object.entries(values).map(([name, value]) => ({ name, value }));
  session.reply({ kind: 'settings', settings });
}
