import { DqliteError } from '../../base/errors.ts';
import {
  type DatabaseSettingName,
  defaultsOwner,
  isLimit,
  problemOfSetting,
  settingsDatabase,
  settingsFormats,
} from '../../protocol/database-settings.ts';
import { textOfName } from '../../protocol/kinds.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import { checkReserved } from '../../replica/internal-databases.ts';
import type { Session } from '../sessions/session.ts';
import { firstValidSecond, untilIssuedFrom } from '../waiting/revocation-time.ts';
import type { Steps } from '../waiting/task.ts';
import { resultOf } from '../waiting/waits.ts';
import { checkLimitsHold } from './check-limits.ts';

/** Responds with a database's settings, reflecting every change acknowledged before the request. */
export function* settings(session: Session, { filename, format }: RequestOf<'settings'>): Steps {
  if (format > settingsFormats.own) throw DqliteError.of('badFormatVersion');
  yield* untilProvenLeader(session);
  const owner = ownerOf(session, filename, format);
  const { settings } = session.shared.machine;
  const isOwn = format === settingsFormats.own;
  respond(session, isOwn ? settings.ownValuesOf(owner) : Object.entries(settings.valuesOf(owner)));
}

/**
 * Changes one setting of a database, or its default, and responds with all settings once the change
 * is committed.
 */
export function* changeSetting(session: Session, request: RequestOf<'changeSetting'>): Steps {
  const { filename, format, name, value } = request;
  const { machine } = session.shared;
  const isCheck = format === settingsFormats.ignoredBy;
  if (format > settingsFormats.defaults && !isCheck) throw DqliteError.of('badFormatVersion');
  const problem = problemOfSetting(name, value);
  if (problem !== undefined) throw DqliteError.of('badSetting', problem);
  if (isCheck) return yield* listCMembers(session);
  if (isLimit(name, value)) yield* checkLimitsHold(session);
  let owner = defaultsOwner;
  yield* commit(session, () => {
    owner = ownerOf(session, filename, format);
    machine.settings.set(owner, name as DatabaseSettingName, value);
  });
  const database = textOfName(owner);
  session.login.audit('cluster changed', { kind: 'setting', database, setting: name, value });
  respond(session, Object.entries(machine.settings.valuesOf(owner)));
}

/** Revokes the tokens that have been issued so far for a database, or to a holder. */
export function* revoke(session: Session, { format, name, scope }: RequestOf<'revoke'>): Steps {
  const { clock, machine } = session.shared;
  if (format !== 0n || (scope !== 'database' && scope !== 'holder'))
    throw DqliteError.of('badFormatVersion');
  yield* checkLimitsHold(session);
  let second = 0;
  yield* commit(session, () => {
    second = firstValidSecond(clock);
    machine.settings.revoke(scope, name, second, 'request');
    session.login.audit('tokens revoked', { [scope]: textOfName(name) });
  });
  yield* untilIssuedFrom(second, clock, session.task);
  session.reply({ kind: 'empty', unused: 0n });
}

/** Calls `change` once this server may change the settings, and waits for them to be committed. */
function* commit(session: Session, change: () => void): Steps {
  const { machine } = session.shared;
  yield* untilProvenLeader(session);
  if (machine.transferring) throw DqliteError.of('notLeader');
  if (machine.refusesWrites) throw DqliteError.of('diskFull');
  checkReserved(machine, settingsDatabase);
  change();
  const replica = machine.replicas.get(settingsDatabase);
  if (replica === undefined || replica.database.speculativeCount === 0) return;
  const version = replica.database.headVersion;
  yield* session.task.pause((waiter) => replica.whenCommitted(version, waiter), 'leadershipLost');
}

/** Responds with the running members that are C servers, which ignore all settings. */
function* listCMembers(session: Session): Steps {
  const { cluster, consensus, server } = session.shared;
  const others = consensus.latest.configuration.servers.filter(({ id }) => id !== server.id);
  // C servers replicate, but have no report.
  const checks = others.map(
    async ({ address, id }) =>
      (await cluster.serverAt(address)) === undefined && cluster.isConnected(id),
  );
  const isC = yield* resultOf(session.task, Promise.all(checks));
  respond(
    session,
    others.filter((_, at) => isC[at]).map(({ address }) => [address, 'dqlited']),
  );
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

/** Returns the name under which the settings that a request refers to are stored. */
function ownerOf({ shared }: Session, database: string, format: bigint): string {
  if (format === settingsFormats.defaults) return defaultsOwner;
  if (!shared.machine.settings.mayHaveSettings(database)) throw DqliteError.of('databaseNotFound');
  return database;
}

function respond(session: Session, values: Iterable<readonly [string, string]>): void {
  const settings = Array.from(values, ([name, value]) => ({ name, value }));
  session.reply({ kind: 'settings', settings });
}
