import { pragmaOf } from '../base/sql-kinds.ts';
import { quotedName, quotedText } from '../base/sql-names.ts';
import { pragmaTraits, switchKeysPragma } from '../base/sql-pragmas.ts';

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
  return pragmaOf(setting)?.name === 'auto_vacuum';
}

/** Returns true for a setting that applies to one database. */
export function namesDatabase(setting: string): boolean {
  return setting.startsWith('PRAGMA "');
}

/**
 * The maximum number of settings recorded per connection. SQLite has fewer than a hundred pragmas
 * and ignores unknown ones, so a legitimate client never reaches this.
 */
const maxSettings = 256;
/** The maximum length of a setting. Valid names and values are short words or numbers. */
const maxLength = 256;

const plainBoolean = /^(on|off|yes|no|true|false|0|1)$/;

interface Setting {
  readonly name: string;
  /** Undefined if the pragma needs no database name. */
  readonly schema: string | undefined;
  readonly argument: string;
  readonly sql: string;
}

/** The settings that a client has changed on one SQL connection. */
export class ConnectionSettings {
  /** Keyed by `targetOf`. */
  readonly #byTarget = new Map<string, Setting>();
  #all: Settings = [];
  /** True if a setting other than a plain `foreign_keys` may affect an INSERT, UPDATE or DELETE. */
  affectWrites = false;

  /** All settings. The same array instance is returned until one of them changes. */
  get all(): Settings {
    return this.#all;
  }

  /**
   * Returns the PRAGMA statement that reproduces the named setting, or undefined if the client has
   * not set it.
   */
  get(name: string): string | undefined {
    return this.#byTarget.get(name)?.sql;
  }

  /** Returns the argument with which the client has set a pragma, if it has. */
  argument(name: string, schema: string): string | undefined {
    return this.#byTarget.get(targetOf(name, neededSchema(name, schema)))?.argument;
  }

  /** @param named the database that the pragma names */
  set(name: string, given: string, named?: string): void {
    const schema = neededSchema(name, named);
    const target = targetOf(name, schema);
    const key = name === switchKeysPragma ? 'foreign_keys' : target;
    const isKnown = this.#byTarget.has(key) || this.#byTarget.size < maxSettings;
    if (!isKnown || target.length > maxLength || !/^\w+$/.test(name)) return;
    if (schema === undefined && pragmaTraits(name).perDatabase === 'allByDefault') {
      this.#deleteIf((one) => one.name === name && one.schema !== undefined);
    }
    const argument = given.slice(0, maxLength);
    const sql = `PRAGMA ${target}=${quotedText(argument)}`;
    if (this.#byTarget.get(key)?.sql === sql) return;
    this.#byTarget.set(key, { name, schema, argument, sql });
    this.#list();
  }

  delete(name: string): void {
    this.#deleteIf((one) => one.name === name);
  }

  /** Forgets the settings of a database that has been detached. */
  deleteSchema(schema: string): void {
    this.#deleteIf((one) => one.schema === schema);
  }

  #deleteIf(matches: (setting: Setting) => boolean): void {
    for (const [target, setting] of this.#byTarget)
      if (matches(setting)) this.#byTarget.delete(target);
    if (this.#byTarget.size < this.#all.length) this.#list();
  }

  #list(): void {
    this.#all = Array.from(this.#byTarget.values(), ({ sql }) => sql);
    this.affectWrites = [...this.#byTarget.values()].some(({ name, argument }) =>
      name === 'foreign_keys' ? !plainBoolean.test(argument) : !pragmaTraits(name).writeNeutral,
    );
  }
}

/** Returns the database that a pragma names, unless the pragma means the same without it. */
function neededSchema(name: string, schema: string | undefined): string | undefined {
  const { perDatabase } = pragmaTraits(name);
  return perDatabase === 'allByDefault' || (perDatabase && schema !== 'main') ? schema : undefined;
}

function targetOf(name: string, schema: string | undefined): string {
  return schema === undefined ? name : `${quotedName(schema)}.${name}`;
}
