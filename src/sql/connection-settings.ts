/** The PRAGMA statements that reproduce a connection's settings on a new connection. */
export type Settings = readonly string[];

/** Returns false for `defer_foreign_keys`, which SQLite resets at the end of each transaction. */
export function outlastsTransaction(setting: string): boolean {
  return !setting.startsWith('PRAGMA defer_foreign_keys=');
}

/**
 * Returns true for a setting that must be compiled but not run. This applies to `auto_vacuum`:
 * compiling the pragma is enough to record the value for the next VACUUM, whereas running it would
 * write to the database.
 */
export function isOnlyCompiled(setting: string): boolean {
  return setting.startsWith('PRAGMA auto_vacuum=');
}

/**
 * The maximum number of settings recorded per connection. SQLite has fewer than a hundred pragmas
 * and ignores unknown ones, so a legitimate client never reaches this.
 */
const maxSettings = 256;
/** The maximum length of a setting. Valid names and values are short words or numbers. */
const maxLength = 256;

/** The settings that a client has changed on one SQL connection. */
export class ConnectionSettings {
  readonly #byName = new Map<string, string>();
  #all: Settings = [];

  /** All settings. The same array instance is returned until one of them changes. */
  get all(): Settings {
    return this.#all;
  }

  /**
   * Returns the PRAGMA statement that reproduces the named setting, or undefined if the client has
   * not set it.
   */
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
