import t from 'tap';
import type { ServerId } from '../../../src/base/ids.ts';
import type { Logger } from '../../../src/base/logger.ts';
import { DataFingerprintCheck } from '../../../src/cluster/members/integrity/data-fingerprint-check.ts';
import type { Report } from '../../../src/protocol/report.ts';
import { VirtualClock } from '../../suites/sim/virtual-clock.ts';

/**
 * Runs the check that compares database fingerprints (content hashes) between members. This
 * server's fingerprint is 'a', and `others` holds those of the other members, with '-' for one that
 * does not respond. Returns the resulting log messages and actions.
 */
async function compared(...others: readonly string[]): Promise<string[]> {
  const clock = new VirtualClock();
  const found: string[] = [];
  const check = new DataFingerprintCheck({
    self: 1n,
    members: () =>
      ['a', ...others].map((sum, at) => ({
        id: BigInt(at + 1) as ServerId,
        address: sum,
        role: 'voter',
      })),
    report: async (sum) => {
      if (sum === '-') throw new Error('no response');
      return { member: { fingerprint: { index: 256, sum } } } as Report;
    },
    onWrong: (max) => found.push(`not as ${max}`),
    clock,
    logger: { error: (_: object, text: string) => found.push(text) } as unknown as Logger,
  });
  check.compare({ index: 256, sum: 'a' });
  do await new Promise((resolve) => setImmediate(resolve));
  while (clock.runNext(200_000));
  return found;
}

const differ = 'the databases of these servers differ';

t.test('a server is wrong when most others agree on something else', async (t) => {
  t.same(await compared('a', 'a'), []);
  t.same(await compared('b', 'b'), [differ, 'not as b,b']);
  t.same(await compared('a', 'b'), [differ], 'another one is wrong');
  t.same(await compared('b', '-'), [differ], 'nobody knows who is right');
  t.same(await compared('b', 'c'), [differ], 'all differ');
  t.same(await compared('b'), [differ]);
  t.same(await compared('-', 'a'), []);
});
