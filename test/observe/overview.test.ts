import t from 'tap';
import type { ServerId } from '../../src/base/ids.ts';
import { overviewOf } from '../../src/observe/overview.ts';
import type { Role } from '../../src/protocol/log.ts';
import type { Report } from '../../src/protocol/report.ts';
import type { MemberLog } from '../../src/protocol/responses.ts';

const address = (id: number): string => `10.0.0.${id}:9001`;
const server = (id: number, role: Role = 'voter') => ({
  id: BigInt(id) as ServerId,
  address: address(id),
  role,
});

/** Builds the report of a member whose leader is server 1. */
function report(id: number, more: Partial<Report> = {}): [bigint, Report] {
  const state = id === 1 ? 'leader' : 'follower';
  const leader = { id: 1n as ServerId, address: address(1) };
  const member = { state, unreachable: [] };
  const { id: own, address: at } = server(id);
  return [own, { version: '1', id: own, address: at, state: 'member', leader, member, ...more }];
}

function log(id: number, problem = ''): MemberLog {
  return { id: BigInt(id), lastIndex: 9, lag: 0, answeredMs: 0, followedMs: 4000, problem };
}

const unadmitted = {
  leader: undefined,
  member: { state: 'follower', unreachable: [], awaitsAdmission: true },
};

const cases: readonly {
  readonly name: string;
  readonly reports: readonly [bigint, Report][];
  readonly logs?: readonly MemberLog[];
  /** The ids of members at whose address a server without any data now responds. */
  readonly empty?: readonly bigint[];
  readonly survives: number | undefined;
  readonly advice: readonly RegExp[];
}[] = [
  {
    name: 'three voters that work survive the loss of one',
    reports: [report(1), report(2), report(3)],
    survives: 1,
    advice: [],
  },
  {
    name: 'two servers and a witness survive the loss of one',
    reports: [report(1), report(2), report(3, { isWitness: true })],
    survives: 1,
    advice: [],
  },
  {
    name: 'one server and two witnesses do not',
    reports: [report(1), report(2, { isWitness: true }), report(3, { isWitness: true })],
    survives: 0,
    advice: [/^only one server is not a witness/],
  },
  {
    name: 'nothing is written while a witness leads',
    reports: [report(1, { isWitness: true }), report(2), report(3)],
    survives: undefined,
    advice: [/^the witness is the leader until 10\.0\.0\.2:9001 has caught up/],
  },
  {
    name: 'a voter that does not answer is to be started or replaced',
    reports: [report(1), report(2)],
    survives: 0,
    advice: [
      /^10\.0\.0\.3:9001 is not responding: if it is running, check the network; otherwise start it/,
    ],
  },
  {
    name: 'without a majority, servers must be started first',
    reports: [report(2, { leader: undefined })],
    survives: undefined,
    advice: [
      /^nothing can be written: start 1 of 10\.0\.0\.1:9001, 10\.0\.0\.3:9001, keeping the existing data/,
    ],
  },
  {
    name: 'a server that has lost its data does not help to get a majority',
    reports: [report(2, { leader: undefined })],
    empty: [1n],
    survives: undefined,
    advice: [/^nothing can be written: start 10\.0\.0\.3:9001, keeping the existing data/],
  },
  {
    name: 'a majority that awaits admission calls for recovery',
    reports: [report(1, { leader: undefined }), report(2, unadmitted), report(3, unadmitted)],
    survives: undefined,
    advice: [/too many voters have lost their data: `dqlited recover --help`/],
  },
  {
    name: 'when too many data are lost, the rest is recovered',
    reports: [report(2, { leader: undefined })],
    empty: [1n, 3n],
    survives: undefined,
    advice: [/^nothing can be written, because too many .* `dqlited recover --help`/],
  },
  {
    name: 'a server that has lost its data gets them again',
    reports: [report(1), report(2)],
    empty: [3n],
    survives: 0,
    advice: [/^10\.0\.0\.3:9001 has lost its data: it rejoins automatically/],
  },
  {
    name: 'a leader that does not answer is no leader',
    reports: [report(2), report(3)],
    survives: undefined,
    advice: [
      /^this server knows of no leader: .* check the network to 10\.0\.0\.1:9001$/,
      /^10\.0\.0\.1:9001 is not responding/,
    ],
  },
  {
    name: 'a voter whose log does not follow does not count',
    reports: [report(1), report(2), report(3)],
    logs: [log(1), log(2), log(3, 'its disk is full')],
    survives: 0,
    advice: [/^10\.0\.0\.3:9001 does not follow: its disk is full/],
  },
  {
    name: 'the network is not blamed if a C server closes its link on a snapshot',
    reports: [
      report(1, { member: { state: 'leader', unreachable: [address(3)] } }),
      report(2),
      [3n, null],
    ],
    logs: [log(1), log(2), log(3, 'it needs a snapshot')],
    survives: 0,
    advice: [/^10\.0\.0\.3:9001 does not follow: it needs a snapshot$/],
  },
  {
    name: 'a broken network between two servers is named',
    reports: [
      report(1),
      report(2, { member: { state: 'follower', unreachable: [address(3)] } }),
      report(3),
    ],
    survives: 1,
    advice: [/^10\.0\.0\.2:9001 cannot reach 10\.0\.0\.3:9001: check the network/],
  },
  {
    name: 'older servers are to be updated',
    reports: [report(1), report(2), report(3, { version: '0.9' })],
    survives: 1,
    advice: [/different versions, 0\.9 and 1: update the older ones/],
  },
];

for (const { name, reports, logs = [], empty = [], survives, advice } of cases) {
  t.test(name, (t) => {
    const overview = overviewOf({
      cluster: 'a',
      servers: [server(1), server(2), server(3)],
      logs,
      reports: new Map(reports),
      empty: new Set(empty),
      waitsBecause: undefined,
    });
    t.equal(overview.survives, survives);
    t.equal(overview.advice.length, advice.length, overview.advice.join('\n'));
    for (const [at, line] of advice.entries()) t.match(overview.advice[at], line);
    t.end();
  });
}

t.test('a server that knows no members yet does not advise a recovery', (t) => {
  const { advice } = overviewOf({
    cluster: 'c',
    servers: [],
    reports: new Map(),
    empty: new Set(),
    logs: [],
    waitsBecause: undefined,
  });
  t.match(advice, [/run `dqlited status` on another member/]);
  t.notMatch(advice.join(), /recover/);
  t.end();
});
