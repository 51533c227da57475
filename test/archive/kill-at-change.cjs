// Kills a command just before one of its changes to an archive in a directory takes effect. A write
// then leaves its temporary file behind. KILL_AT_CHANGE is the number of changes to let through.

const promises = require('node:fs/promises');
const { syncBuiltinESMExports } = require('node:module');

// biome-ignore lint/style/noProcessEnv: a preload has no arguments
let remaining = Number(process.env.KILL_AT_CHANGE);

for (const name of ['rename', 'rm']) {
  const change = promises[name];
  promises[name] = (...args) => {
    if (remaining-- === 0) process.kill(process.pid, 'SIGKILL');
    return change(...args);
  };
}
syncBuiltinESMExports();
