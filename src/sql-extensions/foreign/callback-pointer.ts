import type { SqliteCore } from '../../sql/engines/core.ts';
import { instantiate } from '../../sql/engines/small-modules.ts';

/**
 * Returns a C function pointer to a JavaScript function.
 * @param type names the callback's C signature in user-callbacks.wat
 */
export function pointerTo(
  core: SqliteCore,
  type: 'call' | 'finish' | 'compare' | 'connect',
  callback: (...words: number[]) => unknown,
): number {
  const typed = instantiate('userCallbacks', { callback })[type] as WebAssembly.ExportValue;
  return core.build.install({ typed }).typed;
}
