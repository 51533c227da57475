/** Preloaded into every thread of a server. Appends a line to TIMER_LOG for each timer that fires. */
const { subscribe } = require('node:diagnostics_channel');
const { openSync, writeSync } = require('node:fs');
const { createHook } = require('node:async_hooks');
const { threadId } = require('node:worker_threads');

// biome-ignore lint/style/noProcessEnv: a preloaded script has no arguments
const log = openSync(process.env.TIMER_LOG, 'a');
const thread = ['main', 'raft'][threadId] ?? 'other';
const record = (what) => writeSync(log, `${thread} ${what}\n`);
const timers = new Map();

function kindOf(timer) {
  if (thread === 'raft' && new Error().stack.includes('#armTimer')) return 'deadlines';
  return timer._idleTimeout > 50 ? 'timers' : 'short timers';
}

Error.stackTraceLimit = 20;
createHook({
  init(id, type, _, timer) {
    if (type === 'Timeout') timers.set(id, kindOf(timer));
    if (type === 'TCPCONNECTWRAP') record('connections');
  },
  before(id) {
    if (timers.has(id)) record(timers.get(id));
  },
}).enable();
subscribe('dqlited:check', () => record('checks'));
