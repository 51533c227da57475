import { DqliteError } from '../../base/errors.ts';
import { outOfMemory } from '../../sql/connection-errors.ts';
import type { ExtensionApi } from '../../sql/engines/build.ts';
import { allocationFailure } from '../../sql/engines/compile-hooks.ts';
import type { CoreConnection, SqlExtensions, SqliteCore } from '../../sql/engines/core.ts';
import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import { pointerTo } from '../foreign/callback-pointer.ts';
import { type ForeignName, utf8 } from '../foreign/foreign-names.ts';
import type {
  AggregateDefinition,
  CollationDefinition,
  Definition,
  FunctionDefinition,
  Signature,
  UserCode,
} from './definitions.ts';
import { callRepeatably } from './recorded-calls.ts';
import { invoke, sqlValueOf, statementError } from './user-code.ts';
import { Values } from './values.ts';

// Flags for `sqlite3_create_function`: https://www.sqlite.org/c3ref/c_deterministic.html
const flag = { deterministic: 0x800, directOnly: 0x8_0000 } as const;

/** Registers one definition on a `sqlite3 *`, and returns SQLite's result code. */
type Addition = (connection: number) => number;

export function foreignNameOf(definition: Definition): ForeignName {
  const { kind, name } = definition;
  if (kind === 'collation') return { kind, name, argumentCount: 0, flags: 0 };
  const { argumentCount } = definition;
  const isWindow = kind === 'aggregate' && definition.inverse !== undefined;
  return { kind: isWindow ? 'window' : kind, name, argumentCount, flags: flagsOf(definition) };
}

/** Returns `extensions` with an operator's definitions, which take precedence over all others. */
export function withDefinitions(
  extensions: SqlExtensions,
  definitions: readonly Definition[],
): SqlExtensions {
  if (definitions.length === 0) return extensions;
  return {
    ...extensions,
    functions(core) {
      const added = extensions.functions(core);
      const api = core.build.extensions;
      if (api === undefined) return added;
      const callbacks = new UserCallbacks(core, api);
      const additions = definitions.map((definition) => callbacks.install(definition));
      return {
        addTo(connection: CoreConnection) {
          added?.addTo(connection);
          for (const add of additions) {
            if (add(connection.pointer) !== resultCode.ok) throw connection.failure();
          }
        },
      };
    },
  };
}

/** The rows that an aggregate has folded so far. */
interface Group {
  state: unknown;
  /** True if the final result would be ignored, because of a failure or a window. */
  needsNoResult: boolean;
}

/**
 * Makes an operator's code callable by one SQLite instance. Throughout, `context` is the
 * `sqlite3_context *` of a call.
 */
class UserCallbacks {
  readonly #core: SqliteCore;
  readonly #api: ExtensionApi;
  readonly #values: Values;
  readonly #failAllocation: (connection: number) => void;

  constructor(core: SqliteCore, api: ExtensionApi) {
    this.#core = core;
    this.#api = api;
    this.#values = new Values(core, api);
    this.#failAllocation = allocationFailure(core.build);
  }

  install(definition: Definition): Addition {
    const name = this.#core.build.memory.cString(definition.name);
    if (name === undefined) throw outOfMemory(this.#core);
    const api = this.#api;
    if (definition.kind === 'collation') {
      const compare = pointerTo(this.#core, 'compare', this.#comparison(definition));
      return (db) => api.sqlite3_create_collation(db, name, utf8, db, compare);
    }
    const { argumentCount: count } = definition;
    const flags = flagsOf(definition);
    if (definition.kind === 'function') {
      const call = pointerTo(this.#core, 'call', this.#scalar(definition));
      return (db) => api.sqlite3_create_function(db, name, count, flags, 0, call, 0, 0);
    }
    const callbacks = this.#aggregate(definition);
    return (db) => api.sqlite3_create_window_function(db, name, count, flags, 0, ...callbacks, 0);
  }

  #scalar({ deterministic, name, run, useBigIntArguments }: FunctionDefinition) {
    const host = this.#core.replayableHost;
    return (context: number, count: number, array: number): void => {
      try {
        this.#checkStop(this.#api.sqlite3_context_db_handle(context));
        const values = this.#values.read(count, array, useBigIntArguments);
        const result =
          deterministic || host.seed === undefined
            ? sqlValueOf(invoke(run, values))
            : callRepeatably(host, name, values, () => sqlValueOf(invoke(run, values)));
        this.#values.setResult(context, result);
      } catch (error) {
        this.#fail(context, error);
      }
    };
  }

  /** Returns the pointers to xStep, xFinal, xValue and xInverse. */
  #aggregate({ inverse, result, start, step, useBigIntArguments }: AggregateDefinition): number[] {
    const api = this.#api;
    // Keyed by the address of the aggregate context. SQLite calls xFinal before it frees one.
    const groups = new Map<number, Group>();
    const groupOf = (context: number): Group => {
      const address = api.sqlite3_aggregate_context(context, 1);
      if (address === 0) throw outOfMemory(this.#core);
      const known = groups.get(address);
      if (known !== undefined) return known;
      const group: Group = { state: undefined, needsNoResult: true };
      groups.set(address, group);
      group.state = invoke(start, []);
      group.needsNoResult = false;
      return group;
    };
    const folding = (fold: UserCode): number =>
      pointerTo(this.#core, 'call', (context, count, array) => {
        let group: Group | undefined;
        try {
          group = groupOf(context);
          this.#checkStop(this.#api.sqlite3_context_db_handle(context));
          const values = this.#values.read(count, array, useBigIntArguments);
          group.state = invoke(fold, [group.state, ...values]);
        } catch (error) {
          if (group !== undefined) group.needsNoResult = true;
          this.#fail(context, error);
        }
      });
    const reporting = (isFinal: boolean): number =>
      pointerTo(this.#core, 'finish', (context) => {
        try {
          const group = groupOf(context);
          if (isFinal && group.needsNoResult) return;
          group.needsNoResult = true;
          this.#values.setResult(context, sqlValueOf(invoke(result, [group.state])));
        } catch (error) {
          this.#fail(context, error);
        } finally {
          if (isFinal) groups.delete(api.sqlite3_aggregate_context(context, 0));
        }
      });
    const window = inverse === undefined ? [0, 0] : [reporting(false), folding(inverse)];
    return [folding(step), reporting(true), ...window];
  }

  /**
   * A comparison has no way to report an error, and a wrong order would corrupt an index. It
   * therefore imitates a failed allocation, after which SQLite always rolls the statement back.
   */
  #comparison({ compare, name }: CollationDefinition) {
    const core = this.#core;
    const values = this.#values;
    return (db: number, leftBytes: number, left: number, rightBytes: number, right: number) => {
      if (core.verdict !== undefined) return 0;
      try {
        this.#checkStop(db);
        const texts = [values.textAt(left, leftBytes), values.textAt(right, rightBytes)];
        const order = invoke(compare, texts);
        if (typeof order === 'number' && !Number.isNaN(order)) return Math.sign(order);
        throw statementError(`the collation ${name} must return a number`);
      } catch (error) {
        if (!(error instanceof DqliteError)) throw error;
        core.verdict = error;
        this.#failAllocation(db);
        return 0;
      }
    };
  }

  /** @throws DqliteError `interrupted` if the statement on this `sqlite3 *` must stop */
  #checkStop(db: number): void {
    if (this.#core.mustStop(this.#core.connectionAt(db), false))
      throw DqliteError.of('interrupted');
  }

  /** Anything other than a DqliteError is a bug or a trap, and breaks the engine. */
  #fail(context: number, error: unknown): void {
    if (!(error instanceof DqliteError)) throw error;
    const { build, text, vfs } = this.#core;
    // SQLite keeps only the code of this error, so the connection has to look up the reason.
    if (error.code === 'temporaryMemoryFull') vfs.temporarySpace.refuse(error.code);
    const bytes = Buffer.from(error.message);
    const pointer = text.place(bytes, 0);
    build.api.sqlite3_result_error(context, pointer, pointer === 0 ? 0 : bytes.length);
    this.#api.sqlite3_result_error_code(context, error.wire);
  }
}

function flagsOf({ deterministic, directOnly }: Signature): number {
  return utf8 | (deterministic ? flag.deterministic : 0) | (directOnly ? flag.directOnly : 0);
}
