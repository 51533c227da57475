// Plan: long

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { readKeyring } from '../../src/archive/format/keyring.ts';
import { UsageError } from '../../src/base/errors.ts';
import { seededRandom } from '../../src/base/random.ts';
import { markedEncoding, textOfFile } from '../../src/base/text-file.ts';
import { parseAccessFile } from '../../src/security/access/access-file.ts';
import { hashPassword } from '../../src/security/access/password-hash.ts';
import { readCredentials } from '../../src/security/tls/credentials.ts';
import { loadConfig } from '../../src/settings/config.ts';
import { fileKeyOf, settingNames, settingOf, variableOf } from '../../src/settings/options.ts';
import { TestAuthority } from '../support/certificates.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, temporaryDirectory } from '../support/daemon.ts';
import { mutated } from '../support/mutations.ts';
import { savedForms } from '../support/saved-files.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { until } from '../support/until.ts';

const directory = await temporaryDirectory(t);
const hash = hashPassword('let me see', { cost: 5, blockSize: 8, parallelism: 1 });
const day = 86_400_000;

function file(content, name = 'settings.yaml') {
  writeFileSync(join(directory, name), content);
  return join(directory, name);
}

const fromFile = (content) => loadConfig({ config: file(content) }, {});

t.test('flags, variables and the file take the same spellings', async (t) => {
  const spellings = {
    memory: {
      '1GB': 2 ** 30,
      '1 GiB': 2 ** 30,
      '512M': 2 ** 29,
      '1.5GiB': 1.5 * 2 ** 30,
      '2gi': 2 ** 31,
      '2097152 bytes': 2 ** 21,
    },
    busyTimeout: {
      250: 250,
      '5s': 5000,
      '5m': 300_000,
      '5ms': 5,
      '1.1 s': 1100,
      '1m30s': 90_000,
      '2 Minutes': 120_000,
    },
    busyPoll: { 50: 50, '50us': 50, '1ms': 1000 },
    backupKeep: {
      '24 hours': day,
      '5m': 300_000,
      '2 weeks': 14 * day,
      '7d': 7 * day,
      '5mins': 300_000,
      '1y': 365 * day,
    },
    insecure: { True: true, yes: true, ON: true, 1: true, No: false, off: false },
    logLevel: { INFO: 'info', Warning: 'warn' },
    maxConnections: { '20_000': 20_000 },
    trace: { 'SQL, Raft': ['sql', 'raft'], false: [] },
    backupTo: { '~/backup': join(homedir(), 'backup'), '~backup': '~backup' },
    address: { 'http://127.0.0.1:9005/': '127.0.0.1:9005' },
    cluster: {
      'http://a:1/app/, https://b': ['a:1', 'b:443'],
      'dqlite://a:1,b:2/app?timeoutMs=5': ['a:1', 'b:2'],
      'dqlite://a:1/,dqlite://b:2/': ['a:1', 'b:2'],
      'a:1 [::1]:2,': ['a:1', '[::1]:2'],
    },
  };
  for (const [name, values] of Object.entries(spellings)) {
    for (const [text, value] of Object.entries(values)) {
      const configs = [
        loadConfig({ [name]: text }, {}),
        loadConfig({}, { [variableOf(name)]: text }),
        fromFile(`${fileKeyOf(name)}: ${text}\n`),
      ];
      const found = configs.map((config) => config[name]);
      t.strictSame(found, [value, value, value], `${name}: ${text}`);
    }
  }
  t.equal(
    loadConfig({}, { DQLITED_MEMORY: '"1GB"\r' }).memory,
    2 ** 30,
    'from a file of variables',
  );
});

t.test('an ambiguous value is refused', async (t) => {
  for (const text of ['1M', '3 months', '1,5 h', '1.500', '0.1ms', '5 s later', '-1s']) {
    t.throws(() => loadConfig({ forgetAfter: text }, {}), /--forget-after must be a time/, text);
  }
});

t.test('a path that exists below a directory named ~ keeps its meaning', async (t) => {
  const before = process.cwd();
  t.teardown(() => process.chdir(before));
  process.chdir(directory);
  mkdirSync('~/data', { recursive: true });
  t.match(loadConfig({ dataDir: '~/data' }, {}), {
    dataDir: /^~\/data$/,
    warnings: [/^--data-dir is below/],
  });
});

const clean = '# für Prüfungen\nvoters: 5\ndata-dir: /srv/bücher\nbackup:\n  keep: 7 days\n';

t.test('files give the same result however they were saved', async (t) => {
  const expected = fromFile(clean);
  t.match(expected, { voters: 5, dataDir: '/srv/bücher', backupKeep: 7 * day });
  const typed = {
    'with CR': clean.replaceAll('\n', '\r'),
    'with tabs': clean.replace('  keep', '\tkeep'),
    'with no-break spaces': clean.replace('  keep: ', '\u00a0\u00a0keep:\u00a0'),
    'with other spellings of names': clean
      .replace('data-dir', 'data_dir')
      .replace('voters', 'Voters'),
  };
  for (const [form, bytes] of Object.entries({ ...savedForms(clean), ...typed })) {
    t.strictSame(fromFile(bytes), expected, form);
  }
  t.equal(fromFile(Buffer.from('# für\nvoters: 5\n', 'latin1')).voters, 5);
  t.throws(() => fromFile(Buffer.from(clean, 'latin1')), /line 3: this is not valid UTF-8/);
  t.throws(() => fromFile(`${clean}\tto: archive\n`), /line 6: .*Tabs are not allowed/);
  t.equal(markedEncoding(Buffer.from('ab')), undefined);
  t.throws(() => fromFile('data-dir: “data”'), /line 1: .*typographic quotes/);
  t.throws(() => fromFile(Buffer.from('fffe000076000000', 'hex')), /UTF-32/);

  const { files, texts } = await (await TestAuthority.create(directory)).issue('server', true);
  for (const form of Object.keys(savedForms(''))) {
    t.strictSame(
      readKeyring(file(savedForms(`${'ab'.repeat(32)}\n`)[form], 'key')).keys,
      [Buffer.alloc(32, 0xab)],
      form,
    );
    for (const part of ['cert', 'key', 'ca'])
      writeFileSync(files[part], savedForms(`${texts[part].trimEnd()}\n`)[form]);
    t.equal(
      (await readCredentials({ ...files, ca: [files.ca] })).key.trim(),
      texts.key.trim(),
      form,
    );
  }
});

t.test('a server reads files of PowerShell, and asks for a missing unit', async (t) => {
  const saved = (text, name) => file(savedForms(text)['UTF-16 of PowerShell'], name);
  const access = saved('nobody: { shop: Write }\n', 'access.yaml');
  const config = saved(`access: ${access}\nbackup:\n  verify-interval: 604800\n`, 'server.yaml');
  const daemon = await daemonFor(t, ['--config', config]);
  // The log and the "ready" line arrive through different pipes, in either order.
  await until(
    () => daemon.log().includes('has no unit'),
    () => `the warning in ${daemon.log()}`,
  );
  t.match(
    daemon.log(),
    /backup-verify-interval in \S+ has no unit, so it means 604800 ms: add a unit, .*7 days/,
  );
  const options = ['--servers', `http://${daemon.address}/shop/`, '--timeout', '1m'];
  t.match(await dqlited(['sql', 'shop', 'SELECT 6 * 7', ...options]), { code: 0, out: /42/ });
  const secure = `https://${daemon.address}`;
  for (const args of [
    ['sql', 'shop', 'SELECT 1', '-s', secure],
    ['status', '-s', secure],
    ['dump', 'shop', '-', '--from', secure],
  ]) {
    t.match(await dqlited(args), { code: 2, err: /https:\/\/ asks for TLS.*--tls-dir/ }, args[0]);
  }
  t.match(await dqlited(['sql', 'other', 'SELECT 1', ...options]), { err: /may not open/ });
});

t.test('the time for which backups are kept needs a unit', async (t) => {
  t.throws(
    () => loadConfig({ backupKeep: '604800' }, {}),
    /--backup-keep must be a time with a unit/,
  );
  t.equal(loadConfig({ backupKeep: '604800 s' }, {}).backupKeep, 7 * day);
});

t.test('a damaged file or value is read or refused, and no message shows a password', async (t) => {
  const seed = testSeed;
  const random = seededRandom(seed);
  const packaged = readFileSync(join(import.meta.dirname, '../../packaging/dqlited.yaml'));
  const access = `server: server\nboss: { role: admin, password: "${hash}" }\nshop:\n  "*": read\n`;
  const values = ['1.5 GiB', '1h30m', 'dqlite://a:1,[::1]:2/app', '0x2a', '~/a,b', 'sql,raft'];
  const readers = [
    () => fromFile(mutated(random, random.int(0, 9) === 0 ? packaged : clean)),
    () => parseAccessFile(textOfFile(mutated(random, access)), 'access.yaml'),
  ];
  const wrong = [];
  let refused = 0;
  const rounds = numberSetting('FUZZ_ROUNDS', { short: 500, full: 500, nightly: 5000 });
  for (let round = 0; round < rounds; round++) {
    for (const read of readers) {
      try {
        read();
      } catch (error) {
        refused++;
        const showsHash = error.message.includes(hash.slice(-30));
        if (!(error instanceof UsageError) || showsHash) wrong.push(error.message);
      }
    }
    const text = String(mutated(random, values[round % values.length]));
    for (const name of settingNames) {
      const { kind } = settingOf(name);
      const { value } = kind.read(text);
      if (typeof value !== 'number') continue;
      if (!Number.isSafeInteger(value) || kind.read(kind.print(value)).value !== value)
        wrong.push(`${name}: ${text}`);
    }
  }
  t.strictSame(wrong, [], `TEST_SEED=${seed}`);
  t.ok(refused > rounds / 2 && refused < 2 * rounds, 'some are refused, and some are read');
});
