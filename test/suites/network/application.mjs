// An application inside the test's network. It runs the calls that the parent process sends.
import { readFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';

const [library, tlsDir] = process.argv.slice(2);
const read = (name) => readFileSync(`${tlsDir}/${name}`, 'utf8');
const tls = tlsDir && { ca: read('ca.crt'), cert: read('tls.crt'), key: read('tls.key') };
const acknowledged = [];
const load = { writes: 0, longestPauseMs: 0 };
let nextId = 0;
let database;

async function writeForever() {
  for (let lastAt = performance.now(); ; await pause(50)) {
    const id = nextId++;
    try {
      await database.run('INSERT INTO t VALUES (?)', [id]);
      acknowledged.push(id);
      load.writes++;
      load.longestPauseMs = Math.max(load.longestPauseMs, Math.round(performance.now() - lastAt));
      lastAt = performance.now();
    } catch {
      // The write may or may not have been executed, and the pause continues.
    }
  }
}

const calls = {
  async startLoad(servers) {
    const { connect } = await import(library);
    database = await connect({ servers, database: 'app', tls, timeoutMs: 30_000 });
    void writeForever();
  },
  load: () => load,
  resetPause() {
    load.longestPauseMs = 0;
  },
  async audit(others) {
    const expected = [...acknowledged, ...others];
    const stored = new Set((await database.query('SELECT id FROM t')).map(({ id }) => id));
    return { acknowledged: expected.length, lost: expected.filter((id) => !stored.has(id)) };
  },
};

process.on('disconnect', () => process.exit());
process.on('message', async ([name, ...args]) => process.send((await calls[name](...args)) ?? {}));
