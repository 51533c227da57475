import { instantiate } from './small-modules.ts';
import type { WasmMemory } from './wasm-memory.ts';

const sqliteWarning = 28;
const prefix = 'double-quoted string literal: ';
/** The text may be data rather than a name, so only its beginning is reported. */
const maxReportedLength = 64;

/**
 * Returns a callback for SQLite's error log, which is the only place where SQLite reveals that it
 * has read a double-quoted name as a string.
 */
export function quotedStringLogger(
  memory: WasmMemory,
  report: (quoted: string) => void,
): WebAssembly.ExportValue {
  const run = (_: number, code: number, pointer: number): void => {
    if (code !== sqliteWarning) return;
    const { bytes } = memory;
    const message = Buffer.from(bytes.subarray(pointer, bytes.indexOf(0, pointer))).toString();
    if (message.startsWith(prefix))
      report(message.slice(prefix.length).slice(0, maxReportedLength));
  };
  // A function table accepts only WebAssembly functions, and this wrapper has the right signature.
  return instantiate('functionPrelude', { prelude: () => {}, run }).withPrelude;
}
