import t from 'tap';
import { differingSettings, sharedSettings } from '../../src/observe/shared-settings.ts';
import { loadConfig } from '../../src/settings/config.ts';
import { flagOf, settingNames, settingOf } from '../../src/settings/options.ts';

const settingsWith = (flags) => sharedSettings(loadConfig(flags, {}));

function causes(...all) {
  const members = all.map((settings, at) => ({ address: `db${at + 1}:9001`, settings }));
  return differingSettings(members).map(({ cause }) => cause);
}

t.test('every row that says so is compared', async (t) => {
  const shared = settingNames.filter((name) => settingOf(name).shares !== 'nothing');
  t.strictSame(
    Object.keys(settingsWith({ backupTo: '/archive' })).map((key) => key.split(' ')[0]),
    shared.map((name) => flagOf(name).split(' ')[0]),
  );
});

t.test('a difference names the flag and the servers', async (t) => {
  const usual = settingsWith({});
  t.strictSame(causes(usual, usual, settingsWith({ engine: 'wa-sqlite' })), [
    '--engine is sqlite-wasm on db1:9001, db2:9001; wa-sqlite on db3:9001',
  ]);
  t.strictSame(causes(usual, settingsWith({ statementTimeout: '5000', sqlThreads: '1' })), [
    '--statement-timeout is 60000 on db1:9001; 5000 on db2:9001',
  ]);
  const witness = settingsWith({ witness: 'true', engine: 'wa-sqlite', cluster: '127.0.0.1:9001' });
  t.strictSame(causes(usual, witness), [], 'a witness runs no SQL');
});

t.test('--moves is compared under the key that 0.8.0 reports', async (t) => {
  t.strictSame(causes(settingsWith({}), settingsWith({ moves: 'auto' })), [
    '--moves auto is not set on db1:9001; set on db2:9001',
  ]);
});

t.test('the same settings do not differ from those that 0.6.0 reports', async (t) => {
  const flags = { backupTo: 's3://bucket/path/', maxDatabaseSize: '1GiB', roleManagement: 'false' };
  const reported = {
    '--network-latency': 'not set',
    '--voters': '3',
    '--standbys': '3',
    '--no-role-management': 'set',
    '--backup-to': 's3://bucket/path',
    '--backup-keep': '2592000000 ms',
    '--backup-key-file': 'not set',
    '--client-address': 'not set',
    '--access': 'not set',
    '--jwt-key-file': 'not set',
    '--max-database-size': '1073741824',
    '--no-double-quoted-strings': 'not set',
  };
  t.has(settingsWith(flags), reported);
});
