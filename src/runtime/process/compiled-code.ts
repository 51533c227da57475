/** Compiled programs get this function from the file that loads them (scripts/load-program.cjs). The sources have none. */
declare const keepCompiled: (() => void) | undefined;

/** Keeps the code of this thread in compiled form for the next start, unless this start had it. Call it when the code of a start has run. */
export function keepCompiledCode(): void {
  if (typeof keepCompiled === 'function') keepCompiled();
}
