import { type Config, hasQuickFailover } from '../settings/config.ts';
import { type Condition, condition } from './condition-table.ts';

/** Values of settings by their flags. */
export type SharedSettings = { readonly [flag: string]: string };

/**
 * The settings that should be the same on all members, because the leader's value counts or because
 * any member may have to write the archive. Paths may differ, so they only count as set or not.
 */
export function sharedSettings(config: Config): SharedSettings {
  const presence = (value: unknown): string => (value === undefined ? 'not set' : 'set');
  const ofAll = {
    '--network-latency': hasQuickFailover(config) ? 'not set' : String(config.networkLatency),
    '--voters': String(config.voters),
    '--standbys': String(config.standbys),
    '--no-role-management': config.roleManagement ? 'not set' : 'set',
  };
  // A witness serves no clients, and need not write the archive.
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
    '--access': presence(config.access),
    '--jwt-key-file': presence(config.jwtKeyFile),
    '--max-database-size': String(maxDatabaseSize ?? 'not set'),
    '--no-double-quoted-strings': config.doubleQuotedStrings ? 'not set' : 'set',
  };
}

/** One condition for each setting that differs among the members that have told theirs. */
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
      next: `give all servers the same ${flag}, and restart them one after the other`,
    });
  });
}
