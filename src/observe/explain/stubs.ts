import { outOfMemory } from '../../sql/connection-errors.ts';
import type { CoreConnection } from '../../sql/engines/core.ts';
import { instantiate } from '../../sql/engines/small-modules.ts';
import { folded, tokensOf } from './tokens.ts';

const utf8 = 1;
/** SQLITE_DETERMINISTIC and SQLITE_INNOCUOUS, so that any part of a schema may call the function. */
const functionFlags = utf8 | 0x800 | 0x20_0000;
const anyArguments = -1;

const missingName =
  /^no such collation sequence: (?<collation>.+)$|^no such function: (?<absent>.+)$|^wrong number of arguments to function (?<overloaded>.+)\(\)$/s;

/**
 * Stands in for the functions and collations that an application defines in its own SQLite. The
 * planner only compares their names.
 */
export class Stubs {
  /** The names that have a stub. Those of functions end with `()`. */
  readonly names = new Set<string>();
  readonly #connection: CoreConnection;

  constructor(connection: CoreConnection) {
    this.#connection = connection;
  }

  /**
   * Defines what an error of SQLite reports as missing, and returns true if a retry may succeed.
   * @param definitions the SQL of the schema. A name that it does not mention is probably a typo
   */
  addFor(message: string, definitions: readonly string[]): boolean {
    const { absent, collation, overloaded } = missingName.exec(message)?.groups ?? {};
    const name = folded(collation ?? absent ?? overloaded ?? '');
    const label = collation === undefined ? `${name}()` : name;
    const { core, pointer } = this.#connection;
    const { extensions: api, memory } = core.build;
    if (name === '' || api === undefined || this.names.has(label)) return false;
    if (!definitions.some((sql) => tokensOf(sql).some((one) => one.name === name))) return false;
    this.names.add(label);
    const { call = 0, compare = 0 } = core.build.install(instantiate('stubs', {}));
    const text = memory.cString(name);
    if (text === undefined) throw outOfMemory(core);
    if (collation !== undefined) api.sqlite3_create_collation(pointer, text, utf8, 0, compare);
    else api.sqlite3_create_function(pointer, text, anyArguments, functionFlags, 0, call, 0, 0);
    memory.free(text);
    return true;
  }
}
