import t from 'tap';
import type { ServerId } from '../../../src/base/ids.ts';
import { nextStep } from '../../../src/cluster/forming/next-step.ts';
import type { Report } from '../../../src/protocol/report.ts';

const list = ['a:1', 'b:1', 'c:1'];
const rules = { atLeast: 3, voters: 3, standbys: 3 };

/**
 * Builds the status report that a server sends while a cluster is forming. The server has no data
 * unless `more` overrides that. Ids follow the order of `list`, so the address `a:1` has the
 * lowest.
 */
function server(address: string, more: Partial<Report> = {}): Report {
  const id = BigInt(list.indexOf(address) + 1) as ServerId;
  return { version: '', id, address, state: 'empty', list, ...more };
}

const founders = list.map((address) => ({ ...server(address), role: 'voter' as const }));
const member = { state: 'member', cluster: 'x' } as const;
const leader = { id: 3n as ServerId, address: 'c:1' };

const cases: readonly {
  readonly name: string;
  readonly self?: Report;
  /** The responses of the other two servers. */
  readonly others: readonly [Report | undefined, Report | undefined];
  readonly step: object;
}[] = [
  {
    name: 'all are empty: the lowest id proposes a cluster of all',
    others: [server('b:1'), server('c:1')],
    step: { kind: 'propose', founders: [{ id: 1n }, { id: 2n }, { id: 3n }] },
  },
  {
    name: 'a witness is the last to get a vote',
    self: server('a:1', { newCluster: true, isWitness: true }),
    others: [server('b:1'), undefined],
    step: {
      kind: 'propose',
      founders: [
        { id: 2n, role: 'voter' },
        { id: 1n, role: 'standby' },
      ],
    },
  },
  {
    name: 'witnesses alone found nothing',
    self: server('a:1', { isWitness: true }),
    others: [server('b:1', { isWitness: true }), server('c:1', { isWitness: true })],
    step: { kind: 'wait', because: /are witnesses/ },
  },
  {
    name: 'the others wait for the proposal',
    self: server('b:1'),
    others: [server('a:1'), server('c:1')],
    step: { kind: 'wait', because: /a:1 is about to bootstrap/ },
  },
  {
    name: 'one server is away: it may have data, so nobody founds',
    others: [server('b:1'), undefined],
    step: { kind: 'wait', because: /c:1 must respond first/ },
  },
  {
    name: '--new-cluster leaves it out',
    self: server('a:1', { newCluster: true }),
    others: [server('b:1'), undefined],
    step: {
      kind: 'propose',
      founders: [
        { id: 1n, role: 'voter' },
        { id: 2n, role: 'standby' },
      ],
    },
  },
  {
    name: 'two have lost their data, and the third has it: nobody founds, even with --new-cluster',
    self: server('a:1', { newCluster: true }),
    others: [server('b:1'), server('c:1', member)],
    step: { kind: 'wait', because: /cluster x has no leader/ },
  },
  {
    name: 'a cluster with a leader is joined',
    others: [server('b:1', { ...member, leader }), server('c:1', { ...member, leader })],
    step: { kind: 'join', cluster: 'x', leader },
  },
  {
    name: 'a founder that comes late does its part',
    others: [undefined, server('c:1', { ...member, founding: { cluster: 'x', founders } })],
    step: { kind: 'found', founding: { cluster: 'x' } },
  },
  {
    name: 'members of two clusters are a mistake that only an operator can solve',
    others: [server('b:1', member), server('c:1', { ...member, cluster: 'y' })],
    step: { kind: 'wait', because: /different clusters: b:1 to x, c:1 to y/ },
  },
  {
    name: 'different lists are a mistake',
    others: [server('b:1'), server('c:1', { list: ['c:1'] })],
    step: { kind: 'wait', because: /c:1 has a different --cluster, c:1/ },
  },
];

for (const { name, self = server('a:1'), others, step } of cases) {
  t.test(name, (t) => {
    const rest = list.filter((entry) => entry !== self.address);
    const sightings = [
      { entry: self.address, report: self },
      ...rest.map((entry, at) => ({ entry, report: others[at] })),
    ];
    t.match(nextStep(self, sightings, rules), step);
    t.end();
  });
}
