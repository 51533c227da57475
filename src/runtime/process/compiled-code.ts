import { isMainThread } from 'node:worker_threads';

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
 * Returns false if that is not possible. An embedded server would never release the descriptor.
 */
export function holdCode(): boolean {
  if (typeof loadPart === 'undefined' || !isMainThread) return false;
  loadPart.holdAll();
  return true;
}

/**
 * Saves the code that this thread had to compile, for the next startup. Only the first call has an
 * effect. Make it after the startup code has run, and before any V8 flag changes.
 */
export function keepCompiledCode(): void {
  if (typeof keepCompiled === 'function') keepCompiled();
}
