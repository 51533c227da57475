import { setFlagsFromString } from 'node:v8';

/** The default of Node.js 20. Later releases have a larger one, and count differently. */
const defaultBudget = 1_800_000;
const lateBudget = 100 * defaultBudget;

/**
 * Calls `compile`, and makes V8 wait longer before it optimizes the WebAssembly modules that this
 * creates. For brief work, such as reading a schema, optimizing SQLite costs more than the work.
 */
export function withLateTierUp<T>(compile: () => T): T {
  if (!process.versions.node.startsWith('20.')) return compile();
  setFlagsFromString(`--wasm-tiering-budget=${lateBudget}`);
  try {
    return compile();
  } finally {
    // V8 accepts cached code only under the flags with which it was compiled.
    setFlagsFromString(`--wasm-tiering-budget=${defaultBudget}`);
  }
}
