// Plan: long, may-skip "needs a mount namespace"

import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import t from 'tap';
import { findZone, rulesOf } from '../../src/runtime/process/local-zone.ts';
import { rulesOfFile } from '../../src/runtime/process/zone-rules.ts';
import { daemonCommand, temporaryDirectory } from '../support/daemon.ts';
import { freePort } from '../support/ports.ts';
import { startServer } from '../support/server-process.ts';
import { numberSetting, sampleOf } from '../support/settings.ts';
import { ask } from '../support/web-client.ts';

t.setTimeout(600_000);

const berlin = '/usr/share/zoneinfo/Europe/Berlin';
const rule = 'CET-1CEST,M3.5.0,M10.5.0/3';

function natively(zone, sql) {
  const options = { encoding: 'utf8', maxBuffer: 1 << 26 };
  return execFileSync('env', [`TZ=${zone}`, 'sqlite3', ':memory:', sql], options).trim();
}

t.test('each form of TZ gives the offsets of native SQLite', async (t) => {
  const named = Intl.supportedValuesOf('timeZone').slice(
    0,
    numberSetting('ZONES', { short: 0, full: 0, nightly: 1000 }),
  );
  const zones = [
    ...['', ':', 'UTC', 'nonsense', 'PST', '/dev/null', berlin, `:${berlin}`, ':Asia/Kathmandu'],
    ...['Europe/Dublin', 'Africa/Monrovia', 'Australia/Lord_Howe', 'America/Nuuk', 'Etc/GMT+5'],
    ...[rule, 'UTC+3', 'IST-5:30', '<-0030>0:30:15', 'AEST-10AEDT,M10.1.0,M4.1.0/3'],
    ...['AAA3BBB1,J60/0,J300/26', 'AAA3BBB,59,300/-1:30', 'AAA0BBB,M2.5.4,M12.5.0'],
    ...named.filter((TZ) => findZone({ TZ }).file.length > 0),
  ];
  // Every half hour of a leap year, and a sample of all the years for which SQLite asks.
  const sql = `SELECT value, unixepoch(value, 'unixepoch', 'localtime') - value FROM (
    SELECT value FROM generate_series(1704067200, 1735689600, 1800)
    UNION ALL SELECT value FROM generate_series(0, 2145916800, 1000003))`;
  for (const TZ of zones) {
    const offsetAt = rulesOf(findZone({ TZ }));
    const rows = natively(TZ, sql)
      .split('\n')
      .map((line) => line.split('|').map(Number));
    t.same(
      rows.find(([seconds, offset]) => offsetAt(seconds) !== offset),
      undefined,
      `TZ=${TZ}`,
    );
  }
});

t.test('the rule at the end of a file continues it, and a truncated file is ignored', async (t) => {
  const file = readFileSync(berlin);
  t.equal(rulesOfFile(file)(Date.UTC(2050, 6, 1) / 1000), 7200);
  for (const length of [0, 4, 30, 60]) t.equal(rulesOfFile(file.subarray(0, length)), undefined);
});

const canMount = spawnSync('unshare', ['--mount', 'true']).status === 0;
const mount = `mount --bind ${berlin} /etc/localtime && exec env -u TZ "$@"`;

const zoneSources = [
  ['a POSIX rule', ['env', `TZ=${rule}`]],
  ['a zone whose file is not installed', ['env', 'TZ=Europe/Berlin', 'TZDIR=/nowhere']],
  [
    'a mounted /etc/localtime',
    ['unshare', '--mount', 'sh', '-c', mount, 'sh'],
    !canMount && 'needs a mount namespace',
  ],
];

for (const [name, [command, ...prefix], skip] of sampleOf('ZONE_SERVERS', zoneSources, 1)) {
  t.test(`a server follows ${name} on every thread`, { skip }, async (t) => {
    const plain = daemonCommand({ directory: await temporaryDirectory(t), port: await freePort() });
    const args = [...prefix, plain.command, ...plain.args];
    const daemon = await startServer({ ...plain, command, args });
    t.teardown(() => daemon.kill());
    const short =
      "SELECT datetime('2026-07-01', 'localtime') || datetime('2026-01-01', 'utc') AS v";
    for (const body of [short, `${short} WHERE length(randomblob(4000000))`]) {
      const response = await ask(`http://${daemon.address}/app?format=csv`, { body });
      t.equal(response.body.split(/\r?\n/)[1], natively(berlin, short));
    }
  });
}
