/**
 * Makes Node.js 20 wait longer before it optimizes a WebAssembly function. By default, the startup
 * of a server is enough to make V8 recompile SQLite's parser and interpreter, which takes a quarter
 * of a second of CPU time. Most servers in tests end before that has paid off.
 */

/** V8's default. Later releases of Node.js have a larger one, and count differently. */
const defaultBudget = 1_800_000;
const budget = 100 * defaultBudget;

// V8 reads the flag when it creates a module. The flag is restored at once, because V8 accepts
// cached JavaScript code only under the flags with which the code was compiled.
if (process.versions.node.startsWith('20.')) {
  WebAssembly.Module = new Proxy(WebAssembly.Module, {
    construct(Module, [bytes]) {
      const { setFlagsFromString } = process.getBuiltinModule('node:v8');
      setFlagsFromString(`--wasm-tiering-budget=${budget}`);
      try {
        return new Module(bytes);
      } finally {
        setFlagsFromString(`--wasm-tiering-budget=${defaultBudget}`);
      }
    },
  });
}
