import { foldedName } from './sql-names.ts';

/** The virtual table modules and function prefixes that only the engine `sqlite-full` has. */
const ofFullEngine = /^(fts[34]\w*|geopoly\w*|vec0|vec_\w+|matchinfo|offsets|optimize)$/i;

/** Returns true if only the engine `sqlite-full` has a module or function of this name. */
export function needsFullEngine(name: string): boolean {
  return ofFullEngine.test(name);
}

/** Returns the flag of `dqlited start` that supplies a function, collation, module or tokenizer. */
export function flagFor(kind: string, name: string): string {
  if (kind !== 'collation' && needsFullEngine(name)) return '--engine sqlite-full';
  return kind === 'function' || kind === 'collation' ? '--extension FILE' : '--engine FILE.wasm';
}

/** Returns a hint to append to one of SQLite's messages for a person, or '' if there is none. */
export function missingSqlHint(message: string): string {
  const [, kind, name] =
    /(?:no such|unknown) (module|function|collation)(?: sequence)?: (\w+)(?:\(\))?$/.exec(
      message,
    ) ?? [];
  if (kind === undefined || name === undefined) return '';
  return `; to add this ${kind}, start the servers with ${flagFor(kind, name)}`;
}

/** Names a function, collation or module. As in SQLite, only the case of ASCII letters is ignored. */
export function labelOf(kind: string, name: string): string {
  return `the ${kind} ${foldedName(name)}`;
}

/** The pragma with which a server lists, as JSON, the `labelOf` each definition that it replaces. */
export const replacedPragma = 'dqlited_replaced';
