import { foldedName, quotedName, quotedText } from '../base/sql-names.ts';
import { outOfMemory } from '../sql/connection-errors.ts';
import type { CoreConnection } from '../sql/engines/core.ts';
import { instantiate } from '../sql/engines/small-modules.ts';
import { flatTokensOf } from './tokens.ts';

/** Runs queries on the real database that return one row of numbers each, or none if they fail. */
export type Measure = (queries: readonly string[]) => readonly (readonly number[])[];

const utf8 = 1;
const deterministic = 0x800;
/** SQLITE_DETERMINISTIC and SQLITE_INNOCUOUS, so that any part of a schema may call the function. */
const functionFlags = utf8 | deterministic | 0x20_0000;
const anyArguments = -1;

/** The errors that name what is missing. EXPLAIN takes an unknown function for a scalar one. */
const missingName = [
  /^no such collation sequence: (?<collation>.+)$/s,
  /^no such function: (?<called>.+)$/s,
  /^wrong number of arguments to function (?<called>.+)\(\)$/s,
  /^(?:FILTER|ORDER BY) may not be used with non-aggregate (?<called>.+)\(\)$/s,
  /^(?<called>.+)\(\) may not be used as a window function$/s,
];

/**
 * Stands in for the functions and collations that an application defines in its own SQLite, or an
 * operator on the server. The planner only compares their names.
 */
export class Stubs {
  /** The names that have a stub, and that the server lacks. Those of functions end with `()`. */
  readonly names = new Set<string>();
  readonly #connection: CoreConnection;
  readonly #measure: Measure;
  readonly #asked = new Set<string>();

  constructor(connection: CoreConnection, measure: Measure) {
    this.#measure = measure;
    this.#connection = connection;
  }

  /**
   * Defines what an error of SQLite reports as missing, and returns true if a retry may succeed.
   * @param definitions the SQL of the schema. A name that it does not mention is probably a typo
   */
  addFor(message: string, definitions: readonly string[]): boolean {
    const { called, collation } =
      missingName.map((one) => one.exec(message)).find(Boolean)?.groups ?? {};
    const name = foldedName(collation ?? called ?? '');
    const label = collation === undefined ? `${name}()` : name;
    const { core, pointer } = this.#connection;
    const { extensions: api, memory } = core.build;
    if (name === '' || api === undefined || this.names.has(label)) return false;
    if (this.#addFromServer(name, label, collation !== undefined)) return true;
    if (!definitions.some((sql) => flatTokensOf(sql).some((one) => one.name === name)))
      return false;
    this.names.add(label);
    const { call = 0, compare = 0 } = core.build.install(instantiate('stubs', {}));
    const text = memory.cString(name);
    if (text === undefined) throw outOfMemory(core);
    if (collation !== undefined) api.sqlite3_create_collation(pointer, text, utf8, 0, compare);
    else api.sqlite3_create_function(pointer, text, anyArguments, functionFlags, 0, call, 0, 0);
    memory.free(text);
    return true;
  }

  /** Imitates the server's definitions of a name, and returns true if it has any. */
  #addFromServer(name: string, label: string, isCollation: boolean): boolean {
    const { core, pointer } = this.#connection;
    const { extensions: api, memory } = core.build;
    if (api === undefined || this.#asked.has(label)) return false;
    this.#asked.add(label);
    const [found = []] = this.#measure([
      isCollation
        ? `SELECT NULL = '' COLLATE ${quotedName(name)}`
        : `SELECT narg, flags, type <> 's', type = 'w' FROM pragma_function_list WHERE name = ${quotedText(name)} AND NOT builtin`,
    ]);
    if (found.length === 0) return false;
    const { call = 0, compare = 0, finish = 0 } = core.build.install(instantiate('stubs', {}));
    const text = memory.cString(name);
    if (text === undefined) throw outOfMemory(core);
    if (isCollation) api.sqlite3_create_collation(pointer, text, utf8, 0, compare);
    // A function may have several signatures, whose rows follow each other.
    for (let at = 0; !isCollation && at < found.length; at += 4) {
      const [count = anyArguments, given = 0, isAggregate, isWindow] = found.slice(at);
      const head = [pointer, text, count, utf8 | (given & deterministic), 0];
      if (isWindow) api.sqlite3_create_window_function(...head, call, finish, finish, call, 0);
      else
        api.sqlite3_create_function(...head, ...(isAggregate ? [0, call, finish] : [call, 0, 0]));
    }
    memory.free(text);
    return true;
  }
}
