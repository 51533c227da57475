// Loads the extension into bun:sqlite. Every Bun process under `dqlited run` preloads this file.

try {
  const { Database } = require('bun:sqlite');
  const loader = new Database(':memory:');
  // biome-ignore lint/style/noProcessEnv: this runs in the program's process
  loader.loadExtension(process.env.DQLITED_EXTENSION);
  loader.close();
} catch {
  // The program may never open a mapped file. If it does, `dqlited run` reports that.
}
