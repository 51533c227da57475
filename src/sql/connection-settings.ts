import { databasePragmas } from '../base/sql-pragmas.ts';
import { presentedPragmas } from './connection-pragmas.ts';

/**
 * Pragmas whose argument changes nothing about the connection: it names a table, is stored in the database, or has no effect in
 * this server. Every other pragma with an argument is a setting, also one that is unknown here.
 */
const noSettings: ReadonlySet<string> = new Set([
  ...databasePragmas,
  'encoding',
  'journal_mode',
  'locking_mode',
  'page_size',
]);

/** Settings that each database of a connection has for itself. */
export const databaseSettings: ReadonlySet<string> = new Set([
  'auto_vacuum',
  'cache_spill',
  'journal_size_limit',
  'max_page_count',
  'mmap_size',
  'secure_delete',
]);

/** Pragmas that return the new value when a client sets them. */
export const confirmingPragmas: ReadonlySet<string> = new Set([
  'analysis_limit',
  'journal_size_limit',
  'mmap_size',
  'secure_delete',
  'threads',
]);

/** Settings that change what writes do. */
const writeSettings: ReadonlySet<string> = new Set([
  'analysis_limit',
  'auto_vacuum',
  'defer_foreign_keys',
  'foreign_keys',
  'ignore_check_constraints',
  'legacy_alter_table',
  'query_only',
  'recursive_triggers',
  'secure_delete',
]);

/** Settings that leave the answers to plain reads as they are. */
export const settingsBesideReads: ReadonlySet<string> = new Set([
  ...Object.keys(presentedPragmas),
  ...confirmingPragmas,
  ...writeSettings,
  'cache_spill',
  'checkpoint_fullfsync',
  'fullfsync',
]);

/** Whether the pragma changes the connection when it has an argument. */
export function isSetting(pragma: string): boolean {
  return !noSettings.has(pragma);
}

/** Pragmas that give a new connection the settings of another one. */
export type Settings = readonly string[];

/** SQLite ends `defer_foreign_keys` with the transaction. */
export function outlastsTransaction(setting: string): boolean {
  return !setting.startsWith('PRAGMA defer_foreign_keys=');
}

/** SQLite notes `auto_vacuum` for the next VACUUM when it compiles it. To run it would write to the database. */
export function isOnlyCompiled(setting: string): boolean {
  return setting.startsWith('PRAGMA auto_vacuum=');
}

/** SQLite knows fewer than a hundred pragmas, and ignores the others. */
const maxSettings = 256;
/** Names and values of settings are short words and numbers. */
const maxLength = 256;

/** The settings that a client has made on one SQL connection. */
export class ConnectionSettings {
  readonly #byName = new Map<string, string>();
  #all: Settings = [];

  /** The same array until a setting changes. */
  get all(): Settings {
    return this.#all;
  }

  /** The pragma that repeats the setting of this name. Undefined: the client has not made it. */
  get(name: string): string | undefined {
    return this.#byName.get(name);
  }

  set(name: string, argument: string): void {
    const isKnown = this.#byName.has(name) || this.#byName.size < maxSettings;
    if (!isKnown || name.length > maxLength || !/^\w+$/.test(name)) return;
    const setting = `PRAGMA ${name}='${argument.slice(0, maxLength).replaceAll("'", "''")}'`;
    if (this.#byName.get(name) === setting) return;
    this.#byName.set(name, setting);
    this.#all = [...this.#byName.values()];
  }

  delete(name: string): void {
    if (this.#byName.delete(name)) this.#all = [...this.#byName.values()];
  }
}
