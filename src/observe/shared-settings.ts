import { type Config, hasQuickFailover } from '../settings/config.ts';
import { flagOf, type SettingName, settingNames, settingOf } from '../settings/options.ts';
import { type Condition, condition } from './condition-table.ts';

/** The values of settings, keyed by flag. */
export type SharedSettings = { readonly [flag: string]: string };

/** Returns this server's values of the settings that all members should share. */
export function sharedSettings(config: Config): SharedSettings {
  const names = settingNames.filter((name) => isCompared(name, config));
  return Object.fromEntries(names.map((name) => [keyOf(name), comparedText(name, config)]));
}

/** Members of different releases compare settings by these keys, so a key must never change. */
function keyOf(name: SettingName): string {
  return name === 'moves' ? '--moves auto' : flagOf(name).replace(/ .*/, '');
}

function isCompared(name: SettingName, { backupTo, witness }: Config): boolean {
  const { group, shares } = settingOf(name);
  if (shares === 'nothing') return false;
  // A witness serves no clients, and does not have to write the archive.
  if (witness) return group === 'cluster';
  return group !== 'backup' || name === 'backupTo' || backupTo !== undefined;
}

/** Members of different releases compare these texts, so a setting's text must never change. */
function comparedText(name: SettingName, config: Config): string {
  const { fallback, kind, shares } = settingOf(name);
  const value: unknown = config[name];
  if (name === 'moves') return value === 'auto' ? 'set' : 'not set';
  if (name === 'networkLatency' && hasQuickFailover(config)) return 'not set';
  if (name === 'backupTo' && config.backupTo?.startsWith('s3://'))
    return config.backupTo.replace(/\/+$/, '');
  if (value === undefined) return 'not set';
  if (typeof value === 'boolean') return value === fallback ? 'not set' : 'set';
  if (shares === 'presence') return 'set';
  if (name === 'backupKeep') return `${value} ms`;
  if (name === 'maxDatabaseSize') return String(value);
  return kind.print(Array.isArray(value) ? value.toSorted() : value);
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
