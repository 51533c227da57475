import { needsFullEngine } from '../../base/missing-sql.ts';
import type { CoreConnection, SqlExtensions, SqliteCore } from '../../sql/engines/core.ts';
import { sqlError } from '../../sql/own-sql.ts';
import { cStringLength } from '../../vfs/files/linear-memory.ts';
import { pointerTo } from './callback-pointer.ts';
import type { ForeignName } from './foreign-names.ts';

/** Finds out whose C code a statement runs, among the files that users have compiled in. */
export class CEntries {
  readonly #onChange: (file: string | undefined) => void;
  #watch = (): void => {};

  constructor(onChange: (file: string | undefined) => void) {
    this.#onChange = onChange;
  }

  watch(core: SqliteCore): void {
    const { memory, watchEntries } = core.build;
    const callback = pointerTo(core, 'finish', (file) =>
      this.#onChange(textAt(memory.bytes, file)),
    );
    this.#watch = () => watchEntries?.(callback);
    this.#watch();
  }

  forget(): void {
    this.#watch();
    this.#onChange(undefined);
  }
}

/**
 * Returns `extensions` with those that are compiled into a build of `npm run sqlite`. They are added
 * last, so that their functions replace ours.
 * @param report receives what the build's foreign code has registered on each connection
 */
export function withCExtensions(
  extensions: SqlExtensions,
  report?: (names: ForeignName[], hasState: boolean) => void,
  entries?: CEntries,
): SqlExtensions {
  return {
    ...extensions,
    functions(core) {
      const added = extensions.functions(core);
      const api = core.build.cExtensions;
      if (api === undefined) return added;
      api.dqlited_before_draw(pointerTo(core, 'finish', () => core.beforeDraw()));
      entries?.watch(core);
      const definitions = ({ pointer }: CoreConnection): string[] =>
        report === undefined ? [] : takeText(core, api.dqlited_definitions(pointer)).split('\n');
      return {
        addTo(connection) {
          added?.addTo(connection);
          const before = new Set(definitions(connection));
          // The session holds no write lock yet.
          connection.file.readOnly = true;
          const message = api.dqlited_add_extensions(connection.pointer);
          connection.file.readOnly = false;
          // An entry point alone leaves no state that the next connection would not have.
          entries?.forget();
          if (message !== 0) throw sqlError(takeText(core, message));
          const names = definitions(connection).flatMap((line) => {
            const one = nameOf(line);
            return one && (!before.has(line) || needsFullEngine(one.name)) ? [one] : [];
          });
          report?.(names, api.dqlited_user_extensions() > 0);
        },
      };
    },
  };
}

/** Parses a line of `dqlited_definitions` in sqlite-full/sqlite.c. */
function nameOf(line: string): ForeignName | undefined {
  const [, kind, count, flags, name] = /^\S+ (\w+) (-?\d+) (\d+) (.*)$/s.exec(line) ?? [];
  if (name === undefined) return undefined;
  return {
    kind: kind as ForeignName['kind'],
    name,
    argumentCount: Number(count),
    flags: Number(flags),
  };
}

/** Decodes and frees a string that SQLite has allocated. */
function takeText({ build: { memory } }: SqliteCore, pointer: number): string {
  const text = textAt(memory.bytes, pointer);
  memory.free(pointer);
  return text;
}

function textAt(bytes: Uint8Array, pointer: number): string {
  return Buffer.from(bytes.buffer, pointer, cStringLength(bytes, pointer)).toString();
}
