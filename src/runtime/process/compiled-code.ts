/**
 * Provided to compiled programs by their loader (scripts/load-program.cjs). Undefined when running
 * from source.
 */
declare const keepCompiled: (() => void) | undefined;

/**
 * Saves this thread's V8 code cache for the next startup, unless this startup already used one.
 * Call it after the startup code has run.
 */
export function keepCompiledCode(): void {
  if (typeof keepCompiled === 'function') keepCompiled();
}
