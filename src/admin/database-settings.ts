import { Failure, UsageError } from '../base/errors.ts';
import { fetchSettings } from '../client/internal.ts';
import { settingsFormats } from '../protocol/database-settings.ts';
import { isServerError } from '../wire/client-error.ts';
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
  // Changing a setting is idempotent, so the request is safe to retry.
  return leader.withRetries(() =>
    leader.withConnection(async (connection) => {
      try {
        return await fetchSettings(
          connection,
          database,
          leader.signal,
          change,
          settingsFormats[format],
        );
      } catch (error) {
        if (isUnknownRequest(error)) throw unsupportedBy(connection.address);
        // Callers have validated the change, so this leader is older than the setting.
        if (change && isServerError(error, 'badSetting'))
          throw new UsageError(
            `the leader does not know ${change.name}: upgrade ${connection.address}`,
          );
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
