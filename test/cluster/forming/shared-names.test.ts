import t from 'tap';
import type { ServerId } from '../../../src/base/ids.ts';
import type { Report } from '../../../src/protocol/report.ts';
import { Resolver } from '../../../src/wire/dialing/resolver.ts';
import { listedServers, sightingsBehind } from '../../../src/wire/queries/listed-servers.ts';

/** Returns the ids of the servers behind a name, given the id at each IP address. 0 is silent. */
async function idsBehind(entry: string, ids: Record<string, number>): Promise<number[]> {
  const ask = async (pinned: string): Promise<Report | undefined> => {
    const id = BigInt(ids[pinned.split('/')[1]]) as ServerId;
    return id ? { id, address: `db${id}:9001`, version: '', state: 'empty' } : undefined;
  };
  const resolver = new Resolver(async () => Object.keys(ids));
  const found = await sightingsBehind(entry, ask, resolver, new AbortController().signal);
  return found.map(({ report }) => Number(report?.id ?? 0));
}

t.test('each server behind a name counts once, also if it is down', async (t) => {
  const dual = (...ids: number[]) =>
    idsBehind('all:9001', {
      '10.0.0.1': ids[0],
      '10.0.0.2': ids[1],
      'fd00::1': ids[2],
      'fd00::2': ids[3],
    });
  t.strictSame(await dual(1, 2, 1, 2), [1, 2]);
  t.strictSame(await dual(1, 2, 0, 0), [1, 2]);
  t.strictSame(await dual(0, 0, 1, 2), [1, 2]);
  t.strictSame(await dual(1, 0, 1, 0), [1, 0]);
  t.strictSame(await idsBehind('all:9001', { '10.0.0.1': 1, '10.0.0.2': 0, 'fd00::1': 1 }), [1, 0]);
});

t.test("a server's own name stands for no other server", async (t) => {
  t.strictSame(await idsBehind('db2:9001', { '10.0.0.1': 1, '10.0.0.2': 2, '10.0.0.3': 0 }), [2]);
});

t.test('every name of a list is expanded, and a slow one is not awaited', async (t) => {
  const resolver = new Resolver(async (host) =>
    host === 'east' ? ['10.0.0.1', 'fd00::2'] : new Promise(() => {}),
  );
  const { entries } = await listedServers(
    { address: '', cluster: ['slow:1', 'east:2', '@a'] },
    resolver,
  );
  t.strictSame(entries, ['slow:1', 'east:2/10.0.0.1', 'east:2/fd00::2', '@a']);
});
