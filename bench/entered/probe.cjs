/**
 * Preloaded into every thread of a server. When a file named `take-N` appears in PROBE_DIRECTORY, the
 * thread writes its V8 coverage since the last time to `N-THREAD.json` there.
 */
const { renameSync, watch, writeFileSync } = require('node:fs');
const { Session } = require('node:inspector');
const { join } = require('node:path');
const { threadId } = require('node:worker_threads');

// biome-ignore lint/style/noProcessEnv: a preloaded module has no arguments
const directory = process.env.PROBE_DIRECTORY;
const session = new Session();
session.connect();
session.post('Profiler.enable');
session.post('Profiler.startPreciseCoverage', { callCount: true });

watch(directory, { persistent: false }, (event, name) => {
  if (event !== 'rename' || !name.startsWith('take-')) return;
  session.post('Profiler.takePreciseCoverage', (_, { result }) => {
    const file = join(directory, `${name.slice('take-'.length)}-${threadId}`);
    writeFileSync(file, JSON.stringify(result));
    renameSync(file, `${file}.json`);
  });
});
