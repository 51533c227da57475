import { errorTable, Failure } from '../base/errors.ts';
import { settingsFormats } from '../protocol/database-settings.ts';
import { nameOfText } from '../protocol/kinds.ts';
import { ClientError } from '../wire/client-error.ts';
import type { LeaderAccess } from './leader-access.ts';

/** A database's settings as reported by the leader, keyed by name. */
export type Settings = Readonly<Record<string, string>>;

/** Thrown if the leader is a C server, or a release that predates the request. */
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
      if (response.kind === 'metadata') throw unsupportedBy(connection.address);
      try {
        const { settings } = connection.expect(response, 'settings');
        return Object.fromEntries(settings.map(({ name, value }) => [name, value]));
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        if (error.wire === errorTable.databaseNotFound.wire) return undefined;
        if (error.message === errorTable.badFormatVersion.message)
          throw unsupportedBy(connection.address, 'default');
        const isOlder = error.message === errorTable.unrecognizedSchema.message;
        throw isOlder ? unsupportedBy(connection.address) : error;
      }
    }),
  );
}

function unsupportedBy(leader: string, kind = 'database'): Failure {
  return new SettingsUnknown(
    `the leader ${leader} does not support ${kind} settings: upgrade it, or transfer leadership to another server`,
  );
}
