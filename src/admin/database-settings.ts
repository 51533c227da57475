import { errorTable, Failure } from '../base/errors.ts';
import { settingsFormats } from '../protocol/database-settings.ts';
import { nameOfText } from '../protocol/kinds.ts';
import { ClientError } from '../wire/client-error.ts';
import { isUnknownRequest } from '../wire/queries/cluster.ts';
import type { LeaderAccess } from './leader-access.ts';

/** A database's settings as reported by the leader, keyed by name. */
export type Settings = Readonly<Record<string, string>>;

/** Thrown if the leader is a C server. */
export class SettingsUnknown extends Failure {}

/**
 * Fetches a database's settings from the leader, after applying `change` if it is given. Returns
 * undefined if the database does not exist.
 * @throws SettingsUnknown
 */
export function askForSettings(
  leader: LeaderAccess,
  database: string,
  change?: { readonly name: string; readonly value: string },
  format: keyof typeof settingsFormats = 'effective',
): Promise<Settings | undefined> {
  const named = { format: settingsFormats[format], filename: nameOfText(database) };
  // Changing a setting is idempotent, so the request is safe to retry.
  return leader.withRetries(() =>
    leader.withConnection(async (connection) => {
      if (change === undefined) connection.send({ kind: 'settings', ...named });
      else connection.send({ kind: 'changeSetting', ...named, ...change });
      const response = await connection.receive(leader.signal);
      try {
        const { settings } = connection.expect(response, 'settings');
        return Object.fromEntries(settings.map(({ name, value }) => [name, value]));
      } catch (error) {
        if (isUnknownRequest(error)) throw unsupportedBy(connection.address);
        if (error instanceof ClientError && error.wire === errorTable.databaseNotFound.wire) return;
        throw error;
      }
    }),
  );
}

function unsupportedBy(leader: string): Failure {
  return new SettingsUnknown(
    `the leader ${leader} does not support database settings: upgrade it, or transfer leadership to another server`,
  );
}
