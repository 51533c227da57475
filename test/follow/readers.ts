import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import type { Test } from 'tap';
import { outside } from '../support/outside.ts';
import { numberSetting } from '../support/settings.ts';
import { bankQuery } from './following.ts';

// Each reader has no busy timeout, and prints one line for each transaction: the row of `bankQuery`,
// or "empty" while the database has no tables.
const countTables = 'SELECT count(*) FROM sqlite_schema';

/** How many times longer the readers pause than in the nightly run. */
const pace = numberSetting('READER_PACE', { short: 5, full: 5, nightly: 1 });

const python = `
import sqlite3, sys, time
db = sqlite3.connect(f'file:{sys.argv[1]}?mode=ro', uri=True, timeout=0, isolation_level=None)
while True:
    db.execute('BEGIN')
    tables = db.execute('${countTables}').fetchone()[0]
    time.sleep(${0.005 * pace})
    print(*(db.execute('${bankQuery}').fetchall()[0] if tables else ['empty']), sep='|', flush=True)
    db.execute('COMMIT')`;

const node = `
const db = new (require('node:sqlite').DatabaseSync)(process.argv[1]);
setInterval(() => {
  db.exec('BEGIN');
  const [tables] = Object.values(db.prepare('${countTables}').get());
  console.log(tables ? Object.values(db.prepare('${bankQuery}').get()).join('|') : 'empty');
  db.exec('COMMIT');
}, ${5 * pace});`;

const shell = `while sleep ${0.02 * pace}; do
  sqlite3 -readonly "$0" '${bankQuery}' 2>&1 | sed 's/.*no such table: .*/empty/'
done`;

/** Precedes a command. Only root can run one as another user. */
export const asOtherUser =
  process.getuid() === 0 ? ['setpriv', '--reuid=nobody', '--regid=nogroup', '--clear-groups'] : [];

/** Starts the readers of a file, and judges what they see. As root, one runs as another user. */
export function startReaders(t: Test, path: string, nodeWithSqlite: string) {
  const commands = {
    python: [...asOtherUser, '/usr/bin/python3', '-c', python, path],
    node: [nodeWithSqlite, '--no-warnings', '-e', node, path],
    shell: ['sh', '-c', shell, path],
  };
  const faults: string[] = [];
  const readers = Object.entries(commands).map(([name, [command, ...args]]) => {
    const child = spawn(...outside(command, args));
    t.teardown(() => void child.kill('SIGKILL'));
    const seen = { name, reads: 0, generation: 0, n: 0 };
    child.stderr.on('data', (text) => faults.push(`${name}: ${text}`));
    createInterface({ input: child.stdout }).on('line', (line) => {
      seen.reads++;
      if (line === 'empty') return;
      const [sum, generation, n] = line.split('|').map(Number);
      const isLater =
        generation > seen.generation || (generation === seen.generation && n >= seen.n);
      if (sum === 0 && isLater) Object.assign(seen, { generation, n });
      else faults.push(`${name} read "${line}" after ${JSON.stringify(seen)}`);
    });
    return seen;
  });
  return { faults, readers };
}
