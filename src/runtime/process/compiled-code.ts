/**
 * Provided to compiled programs by their loader (scripts/build/load-program.cjs). Undefined when
 * running from source.
 */
declare const keepCompiled: (() => void) | undefined;
declare const loadPart: { holdAll(): void; import: typeof importModule } | undefined;

/** Imports a module from outside dqlited. Cached code cannot use `import()` itself. */
export function importModule(url: string): Promise<Record<string, unknown>> {
  return typeof loadPart === 'undefined' ? import(url) : loadPart.import(url);
}

/**
 * Ensures that this program's code can be imported later, even if an upgrade replaces its files.
 * Returns false if that is not possible, as in an embedded server.
 */
export function holdCode(): boolean {
  if (typeof loadPart === 'undefined') return false;
  loadPart.holdAll();
  return true;
}

/**
 * Saves this thread's V8 code cache for the next startup, unless this startup already used one.
 * Call it after the startup code has run.
 */
export function keepCompiledCode(): void {
  if (typeof keepCompiled === 'function') keepCompiled();
}
