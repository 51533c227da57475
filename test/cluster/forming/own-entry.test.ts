import t from 'tap';
import { ownAddress, withNewAddress } from '../../../src/cluster/forming/own-entry.ts';
import { loadConfig } from '../../../src/settings/config.ts';

const hosts: Readonly<Record<string, readonly string[]>> = {
  db1: ['10.0.0.1'],
  db2: ['10.0.0.2'],
  all: ['10.0.0.1', '10.0.0.2', '10.0.0.3'],
};
const resolve = async (host: string) => hosts[host] ?? [host];
const machine = new Set(['10.0.0.2']);
const find = (cluster: string, more = {}) =>
  ownAddress(loadConfig({ cluster, ...more }, {}), resolve, machine);

t.test('a server finds its own address in the list that all servers have', async (t) => {
  t.equal(await find('10.0.0.1:9001,10.0.0.2:9001'), '10.0.0.2:9001');
  t.equal(await find('db1:9001,db2:9001'), 'db2:9001');
  t.equal(await find('all:9001'), '10.0.0.2:9001');
  t.equal(await find('db1:9001,db2:9001', { address: 'db1:9001' }), 'db1:9001');
  await t.rejects(find('db1:9001'), { message: /no address in --cluster db1:9001 belongs/ });
  await t.rejects(find('db2:9001,10.0.0.2:9002'), { message: /give the --address of this server/ });
});

t.test('a server whose machine has another address now takes the one in the list', async (t) => {
  const origin = async (remembered: string | undefined, more = {}) => {
    const given = loadConfig({ cluster: 'all:9001', ...more }, {});
    const config = { ...given, address: await ownAddress(given, resolve, machine) };
    return (await withNewAddress(config, remembered, resolve, machine)).origins.address;
  };
  t.equal(await origin('10.0.0.7:9001'), 'flag');
  t.equal(await origin('10.0.0.2:9001'), 'default');
  t.equal(await origin('10.0.0.2:9002'), 'flag', 'the list has another port');
  t.equal(await origin('db2:9001'), 'default', 'the name leads to this machine');
  t.equal(await origin(undefined), 'default');
  t.equal(await origin('10.0.0.7:9001', { address: 'db1:9001' }), 'flag');
});
