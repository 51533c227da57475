import { addresses, flag, integer, joinTarget, time } from './setting-kinds.ts';
import { optional, setting } from './setting-row.ts';

const hour = 3_600_000;
const year = 365 * 24 * hour;

/** The settings of the group `cluster`: see `settings`. */
export const clusterSettings = {
  cluster: optional({
    kind: addresses,
    unset: 'none: only a server with a local address starts a cluster of its own',
    group: 'cluster',
    doc: 'Addresses of all servers of the cluster, the same list on each of them, this one included',
    note: 'Empty servers found the cluster when all of them answer; later ones join it. One DNS name may stand for all: see [operations](operations.md#start-a-cluster).',
  }),
  newCluster: setting({
    kind: flag,
    fallback: false,
    group: 'cluster',
    doc: 'Whether the servers of --cluster that do not answer may be left out of a new cluster',
    note: 'Give it to one server, once, and only when the others have no data that you need. A server with data ignores it.',
  }),
  join: optional({
    kind: joinTarget,
    unset: 'none',
    group: 'cluster',
    doc: 'Addresses of servers in the cluster that this server joins, or a token; one address is enough',
    note: 'With a token of `dqlited cluster invite` this server also gets its certificate, into --tls-dir. It may stay in the configuration: a member uses it only when addresses have changed.',
  }),
  bootstrap: setting({
    kind: flag,
    fallback: true,
    group: 'cluster',
    doc: 'Whether a server with a local address and an empty data directory starts a new cluster',
    note: 'If not, it waits until `dqlited cluster add` adds it to a cluster.',
  }),
  witness: setting({
    kind: flag,
    fallback: false,
    group: 'cluster',
    doc: 'Whether this server only votes and keeps the data: it serves no clients, and does not stay leader',
    note: 'For a small third machine: see [operations](operations.md#two-servers-and-a-witness).',
  }),
  networkLatency: setting({
    kind: time('MS', 1, hour),
    fallback: 200,
    group: 'cluster',
    doc: 'Longest time that a message between servers usually takes, in milliseconds',
    note: 'Without it, [failover](operations.md#when-the-leader-changes) is quicker and adapts to the network, and only the longest timeouts follow the default. With it, the election timeout is 15 times as long, the heartbeat interval 1.5 times, and the election after the death of a leader starts after about 5 times. Give all servers the same value.',
  }),
  fingerprintInterval: setting({
    kind: time('MS', 0, 24 * hour),
    fallback: hour,
    group: 'cluster',
    doc: 'How often the servers compare their databases, in milliseconds; 0: never',
    note: 'Give all servers the same value.',
  }),
  voters: setting({
    kind: integer('N', 1, 99),
    fallback: 3,
    group: 'cluster',
    doc: 'Wanted number of voters; must be odd',
    note: 'Of n voters (n-1)/2 may fail. Servers that are neither voters nor standbys are spares.',
  }),
  standbys: setting({
    kind: integer('N', 0, 99),
    fallback: 3,
    group: 'cluster',
    doc: 'Wanted number of standbys: they hold the data, and replace voters that are lost',
  }),
  roleManagement: setting({
    kind: flag,
    fallback: true,
    group: 'cluster',
    doc: 'Whether the leader assigns the roles of the members',
    note: 'If not, only `dqlited cluster assign` changes roles. The settings of the current leader apply.',
  }),
  roleInterval: setting({
    kind: time('MS', 50, hour),
    fallback: 1000,
    group: 'cluster',
    doc: 'How often the leader checks the members and their roles, in milliseconds',
  }),
  forgetAfter: setting({
    kind: time('MS', 0, year),
    fallback: 0,
    group: 'cluster',
    doc: 'The leader removes a member that has not answered for this time, in milliseconds; 0: never',
    note: 'A voter is removed only after it is replaced, so the majority is never lost. A removed server comes back with an empty data directory. The time begins again when another server leads.',
  }),
  followerBatchInterval: setting({
    kind: time('MS', 0, 1000),
    fallback: 50,
    group: 'cluster',
    doc: 'Followers that a commit does not need get new entries this often, in milliseconds; 0: at once',
    note: 'That saves them processor time and syncs. When a needed follower stalls, a write waits for up to a fifth of this time longer.',
  }),
  slowDiskHandover: setting({
    kind: time('MS', 0, hour),
    fallback: 5000,
    group: 'cluster',
    doc: 'A leader hands over leadership when its disk is slow for this time, in milliseconds; 0: never',
    note: 'A disk is slow when an append to the log takes at least 5 ms, and at least four times as long as the quickest voter takes to answer. A server does this at most once a minute.',
  }),
} as const;
