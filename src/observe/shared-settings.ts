import { type Config, hasQuickFailover } from '../settings/config.ts';
import { type Condition, condition } from './condition-table.ts';

/** The values of settings, keyed by flag. */
export type SharedSettings = { readonly [flag: string]: string };

/**
 * Returns the settings that should be the same on all members, either because only the leader's
 * value applies or because any member may have to write the archive. Paths can legitimately differ,
 * so only their presence is compared.
 */
export function sharedSettings(config: Config): SharedSettings {
  const presence = (value: unknown): string => (value === undefined ? 'not set' : 'set');
  const ofAll = {
    '--network-latency': hasQuickFailover(config) ? 'not set' : String(config.networkLatency),
    '--voters': String(config.voters),
    '--standbys': String(config.standbys),
    '--no-role-management': config.roleManagement ? 'not set' : 'set',
  };
  // Omit the remaining settings on a witness, which serves no clients and doesn't have to write the
  // archive.
  if (config.witness) return ofAll;
  const { backupKeep, backupKeyFile, backupTo, maxDatabaseSize } = config;
  return {
    ...ofAll,
    '--backup-to': backupTo?.startsWith('s3://')
      ? backupTo.replace(/\/+$/, '')
      : presence(backupTo),
    ...(backupTo !== undefined && {
      '--backup-keep': `${backupKeep} ms`,
      '--backup-key-file': presence(backupKeyFile),
    }),
    '--client-address': presence(config.clientAddress),
    '--access': presence(config.access),
    '--jwt-key-file': presence(config.jwtKeyFile),
    '--max-database-size': String(maxDatabaseSize ?? 'not set'),
    '--no-double-quoted-strings': config.doubleQuotedStrings ? 'not set' : 'set',
  };
}

/** Returns one condition for each setting that differs among the members that reported theirs. */
export function differingSettings(
  members: readonly { readonly address: string; readonly settings: SharedSettings }[],
): Condition[] {
  const flags = new Set(members.flatMap(({ settings }) => Object.keys(settings)));
  return [...flags].flatMap((flag) => {
    const values = new Set(members.flatMap(({ settings }) => settings[flag] ?? []));
    if (values.size < 2) return [];
    const places = [...values].map((value) => {
      const having = members.filter(({ settings }) => settings[flag] === value);
      return `${value} on ${having.map(({ address }) => address).join(', ')}`;
    });
    return condition('settings_differ', {
      cause: `${flag} is ${places.join('; ')}`,
      next: `give all servers the same ${flag}, and restart them one at a time`,
    });
  });
}
