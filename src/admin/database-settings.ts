import { ClientError } from '../../packages/client/src/errors.ts';
import { errorTable, Failure } from '../base/errors.ts';
import { nameOfText } from '../protocol/kinds.ts';
import type { LeaderAccess } from './leader-access.ts';

/** The settings of a database by name, as the leader tells them. */
export type Settings = Readonly<Record<string, string>>;

/** The leader is a C server, or of a release without settings of databases. */
export class SettingsUnknown extends Failure {}

/**
 * Asks the leader for the settings of a database, and changes one of them first if `change` is given. Undefined: there is no such database.
 * @throws SettingsUnknown
 */
export function askForSettings(
  leader: LeaderAccess,
  database: string,
  change?: { readonly name: string; readonly value: string },
): Promise<Settings | undefined> {
  const named = { format: 0n, filename: nameOfText(database) };
  // A change that is made twice has the same result.
  return leader.repeating(() =>
    leader.withConnection(async (connection) => {
      if (change === undefined) connection.send({ kind: 'settings', ...named });
      else connection.send({ kind: 'changeSetting', ...named, ...change });
      const answer = await connection.receive(leader.signal);
      if (answer.kind === 'metadata') throw unknownTo(connection.address);
      try {
        const { settings } = connection.expect(answer, 'settings');
        return Object.fromEntries(settings.map(({ name, value }) => [name, value]));
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        if (error.wire === errorTable.databaseNotFound.wire) return undefined;
        const isOlder = error.message === errorTable.unrecognizedSchema.message;
        throw isOlder ? unknownTo(connection.address) : error;
      }
    }),
  );
}

function unknownTo(leader: string): Failure {
  return new SettingsUnknown(
    `the leader ${leader} does not know settings of databases: upgrade it, or let another server lead`,
  );
}
