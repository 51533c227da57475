import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { parseAddress } from '../../src/base/address.ts';
import { UsageError } from '../../src/base/errors.ts';
import type { ServerId } from '../../src/base/ids.ts';
import { raftThreadOptions } from '../../src/server/daemon-options.ts';
import { type Config, type FlagTexts, loadConfig } from '../../src/settings/config.ts';
import {
  fileKeyOf,
  flagOf,
  settingNames,
  settingOf,
  variableOf,
} from '../../src/settings/options.ts';
import { temporaryDirectory } from '../support/daemon.ts';

const directory = await temporaryDirectory(t);

const identity = { id: 1n as ServerId, address: '127.0.0.1:9001' };

function file(text: string): string {
  const path = join(directory, 'dqlited.yaml');
  writeFileSync(path, text);
  return path;
}

/** Returns the lines of the error that `loadConfig` throws. */
function problems(flags: FlagTexts, environment: Record<string, string> = {}): string[] {
  try {
    loadConfig(flags, environment);
  } catch (error) {
    if (error instanceof UsageError) return error.message.split('\n');
    throw error;
  }
  throw new Error('the settings were accepted');
}

t.test('without any settings every setting has its default', (t) => {
  const config = loadConfig({}, {});

  for (const name of settingNames) t.equal(config[name], settingOf(name).fallback, name);
  t.equal(config.address, '127.0.0.1:9001');
  t.equal(config.id, undefined);
  t.ok(Object.isFrozen(config));
  t.end();
});

t.test('a flag wins over a variable, a variable over the file, the file over the default', (t) => {
  const path = file('busy-timeout: 1\nvoters: 5\nstandbys: 1\n');
  const environment = { DQLITED_BUSY_TIMEOUT: '2', DQLITED_VOTERS: '7', DQLITED_CONFIG: path };

  const config: Config = loadConfig({ busyTimeout: '3' }, environment);

  t.match(
    { busyTimeout: config.busyTimeout, voters: config.voters, standbys: config.standbys },
    { busyTimeout: 3, voters: 7, standbys: 1 },
  );
  t.match(config.origins, {
    busyTimeout: 'flag',
    voters: 'variable',
    standbys: 'file',
    logLevel: 'default',
  });
  t.end();
});

t.test('a size may have a unit', (t) => {
  const read = (memory: string): number | undefined => loadConfig({ memory }, {}).memory;
  t.same(['1GiB', '1073741824', '1536KiB'].map(read), [2 ** 30, 2 ** 30, 1_572_864]);
  for (const wrong of ['1,5GB', '1 gigs', '-1', 'GiB', '1KiB', '']) {
    t.match(problems({ memory: wrong })[0], /--memory must be a size from 1MiB to 16TiB/, wrong);
  }
  t.end();
});

t.test('one error lists all mistakes, each with the place where it was written', (t) => {
  const path = file('listen: nowhere:0\nunknown-key: 1\nsnapshot-trailing: ten\n');

  const lines = problems({ config: path, id: '0' }, { DQLITED_LOG_LEVEL: 'loud' });

  t.equal(lines[0], '5 settings need attention:');
  t.match(lines.join('\n'), /--id must be an integer from 1 to 18446744073709551615.*not "0"/);
  t.match(lines.join('\n'), /DQLITED_LOG_LEVEL must be one of error, warn, info.*not "loud"/);
  t.match(lines.join('\n'), /listen in .*dqlited\.yaml must be HOST:PORT/);
  t.match(lines.join('\n'), /line 2, holds "unknown-key", which is not a setting/);
  t.match(lines.join('\n'), /snapshot-trailing in .* must be an integer from 4/);
  t.end();
});

t.test('settings that contradict each other are refused', (t) => {
  t.match(problems({ snapshotTrailing: '10' }), [/--snapshot-trailing \(10\).*at least.*\(4096\)/]);
  t.match(problems({ voters: '4' }), [/--voters must be odd/]);
  t.match(problems({ join: '127.0.0.1:9001' }), [/--join names this server's own address/]);
  t.end();
});

t.test('for a missing file, or a file without a YAML map, the error has one line', (t) => {
  t.match(problems({ config: join(directory, 'none') }), [
    /cannot read the configuration file: ENOENT/,
  ]);
  t.match(problems({ config: file('a: [') }), [/is not YAML/]);
  t.match(problems({ config: file('- 1') }), [/must hold "name: value" lines/]);
  t.equal(loadConfig({ config: file('# nothing\n') }, {}).voters, 3);
  t.end();
});

t.test('the file can hold 64-bit ids, lists and booleans', (t) => {
  const path = file(
    'id: 18446744073709551615\nfailure-domain: 0x1f\nbootstrap: false\njoin:\n  - 10.0.0.1:9001\n  - "@other"\n',
  );

  const config = loadConfig({ config: path }, {});

  t.equal(config.id, 18446744073709551615n);
  t.equal(config.failureDomain, 31n);
  t.equal(config.bootstrap, false);
  t.strictSame(config.join, ['10.0.0.1:9001', '@other']);
  t.end();
});

t.test('settings of the archive may stand below `backup`, and times have units', (t) => {
  const of = (text: string) => loadConfig({ config: file(text) }, {});
  const config = of('backup:\n  to: s3://bucket/path\n  keep: 30 days\n  interval: 500 ms\n');
  t.equal(config.backupTo, 's3://bucket/path');
  t.equal(config.backupKeep, 30 * 86_400_000);
  t.equal(config.backupInterval, 500);
  t.equal(of('backup-interval: 2000\n').backupInterval, 2000);
  t.equal(loadConfig({ backupInterval: '10s', backupKeep: '2d' }, {}).backupKeep, 172_800_000);
  t.match(problems({ backupInterval: '1 week' }, {}), [/a time from 100 ms to 1 day, like/]);
  t.match(problems({ backupTo: 'http://host/path' }, {}), [/a directory, or s3:/]);
  t.match(problems({ config: file('backup: { from: x }\n') }, {}), [/"backup-from", which is no/]);
  t.end();
});

t.test('empty variables, and variables that name no setting, are ignored', (t) => {
  const environment = { DQLITED_JOIN: '', DQLITED_PORT: 'tcp://10.0.0.1:9001' };

  t.equal(loadConfig({}, environment).join, undefined);
  t.end();
});

t.test('DQLITED_TRACE and LIBDQLITE_TRACE switch on the whole trace or parts of it', (t) => {
  const traced = (environment: Record<string, string>, flags: FlagTexts = {}) =>
    loadConfig(flags, environment).trace.join(' ');
  const everything = 'requests sql raft peers disk snapshots';

  t.equal(traced({}), '');
  t.equal(traced({ DQLITED_TRACE: '1' }), everything);
  t.equal(traced({ DQLITED_TRACE: 'sql, disk' }), 'sql disk');
  t.equal(traced({ DQLITED_TRACE: '1,parameters' }), `${everything} parameters`);
  t.equal(traced({ LIBDQLITE_TRACE: '1' }), everything);
  t.equal(traced({ LIBDQLITE_TRACE: 'anything' }), everything);
  t.equal(traced({ LIBDQLITE_TRACE: 'sql' }), 'sql');
  t.equal(traced({ LIBDQLITE_TRACE: '0' }), '');
  t.equal(traced({ DQLITED_TRACE: 'disk', LIBDQLITE_TRACE: '1' }), 'disk');
  t.equal(traced({ DQLITED_TRACE: '0', LIBDQLITE_TRACE: '1' }), '');
  t.equal(traced({ DQLITED_TRACE: 'disk' }, { trace: 'raft' }), 'raft');
  t.equal(traced({ DQLITED_CONFIG: file('trace: [raft, sql]\n') }), 'raft sql');
  t.match(problems({}, { DQLITED_TRACE: 'sql,reqests' }), [
    /DQLITED_TRACE must be 1 .*requests, sql, raft, peers, disk, snapshots, parameters, not "sql,reqests"/,
  ]);
  t.end();
});

t.test('the log level trace switches the trace on, unless --trace is given', (t) => {
  const partsOf = (flags: FlagTexts) =>
    raftThreadOptions(loadConfig(flags, {}), identity, 'data').trace.parts.length;

  t.equal(partsOf({ logLevel: 'debug' }), 0);
  t.equal(partsOf({ logLevel: 'trace' }), 6);
  t.equal(partsOf({ logLevel: 'trace', trace: 'disk' }), 1);
  t.equal(partsOf({ logLevel: 'trace', trace: '0' }), 0);
  t.end();
});

t.test('flag, variable and file key follow from the name', (t) => {
  t.equal(flagOf('dataDir'), '--data-dir <DIR>');
  t.equal(flagOf('bootstrap'), '--no-bootstrap');
  t.equal(flagOf('autoRecovery'), '--auto-recovery');
  t.equal(variableOf('dataDir'), 'DQLITED_DATA_DIR');
  t.equal(fileKeyOf('idleTransactionTimeout'), 'idle-transaction-timeout');
  t.end();
});

t.test('addresses are host:port, [v6]:port or @name', (t) => {
  t.strictSame(parseAddress('db-1.example:9001'), { host: 'db-1.example', port: 9001 });
  t.strictSame(parseAddress('[::1]:9001'), { host: '::1', port: 9001 });
  t.strictSame(parseAddress('10.0.0.1'), { host: '10.0.0.1', port: 8080 });
  t.strictSame(parseAddress('@name'), { path: '\0name' });
  for (const wrong of [
    '',
    ':9001',
    'a:0',
    'a:70000',
    'a:b',
    '::1:9001',
    '@',
    'a b:1',
    `@${'x'.repeat(108)}`,
  ]) {
    t.equal(parseAddress(wrong), undefined, wrong);
  }
  t.end();
});

t.test('only a server without --network-latency has the quick timing', async (t) => {
  const identity = { id: 1n, address: '127.0.0.1:9001' };
  const raftOf = (flags) => raftThreadOptions(loadConfig(flags, {}), identity, 'data').node.raft;
  const fixed = { electionTimeoutMs: 3000, promiseMs: 1000, heartbeatMs: 300 };
  const quick = { electionTimeoutMs: 1000, promiseMs: 300, heartbeatMs: 100 };
  t.has(raftOf({}), { ...fixed, quick, leaderLeaseMarginMs: 30 });
  t.has(raftOf({ networkLatency: '200' }), { ...fixed, leaderLeaseMarginMs: 100 });
  t.equal(raftOf({ networkLatency: '200' }).quick, undefined);
});
