import { address, addresses, choice, flag, integer, joinTarget, time } from './setting-kinds.ts';
import { optional, setting } from './setting-row.ts';

const hour = 3_600_000;
const year = 365 * 24 * hour;

/** The settings for cluster formation, roles and failover. */
export const clusterSettings = {
  cluster: optional({
    kind: addresses,
    unset: 'none; only a server with a local address starts a cluster on its own',
    group: 'cluster',
    doc: 'Addresses of all servers in the cluster, including this one; use the same list everywhere',
    note: 'Servers without data form a new cluster once all of them are reachable, and servers that start later join it. A single DNS name may resolve to all servers. See [starting a cluster](../operations/deploy.md#how-servers-find-each-other).',
  }),
  newCluster: setting({
    kind: flag,
    fallback: false,
    group: 'cluster',
    doc: 'Form a new cluster even if some of the servers in --cluster are unreachable',
    note: 'Pass it once, to one server, and only if the unreachable servers hold no data that you need. A server that already has data ignores it.',
  }),
  join: optional({
    kind: joinTarget,
    unset: 'none',
    group: 'cluster',
    doc: 'Addresses of one or more servers of the cluster to join, or an invitation token',
    note: 'With a token from `dqlited cluster invite`, the server also obtains its certificate and stores it in --tls-dir. You can leave the setting in place after joining: a member uses it only when addresses have changed.',
  }),
  bootstrap: setting({
    kind: flag,
    fallback: true,
    group: 'cluster',
    doc: 'Whether an empty server with a local address starts a cluster; on by default',
    note: 'With --no-bootstrap, the server waits until `dqlited cluster add` adds it to a cluster.',
  }),
  moves: optional({
    kind: choice(['auto', 'manual']),
    unset: 'as at the previous start, and at first auto',
    group: 'cluster',
    doc: 'With manual, a data directory needs --confirm-move to run at a new address',
    note: 'Set it on every server before you [copy disks](../operations/members.md#make-a-staging-copy).',
  }),
  confirmMove: optional({
    kind: address,
    unset: 'none',
    group: 'cluster',
    doc: 'Confirm that this server has moved to this address, and is not a copy',
  }),
  witness: setting({
    kind: flag,
    fallback: false,
    group: 'cluster',
    doc: 'Run as a witness, which votes and stores the data but neither serves clients nor stays leader',
    note: 'This suits a small third machine. See [witnesses](../operations/witness.md).',
  }),
  networkLatency: setting({
    kind: time('MS', 1, hour),
    fallback: 200,
    group: 'cluster',
    doc: 'Upper bound on the usual one-way latency between servers',
    note: 'If you leave it unset, [failover](../operations/running.md#when-the-leader-changes) is faster and adapts to the network, and only the longest timeouts are derived from the default. If you set it, the election timeout is 15 times this value, the heartbeat interval is 1.5 times this value, and an election starts about 5 times this value after the leader dies.',
  }),
  fingerprintInterval: setting({
    kind: time('MS', 0, 24 * hour),
    fallback: hour,
    group: 'cluster',
    doc: 'How often the servers compare their databases; 0 disables the comparison',
    note: 'Use the same value on every server. A comparison takes at least 2 s and is abandoned when the next one starts, so the interval must be longer than that.',
  }),
  voters: setting({
    kind: integer('N', 1, 99),
    fallback: 3,
    group: 'cluster',
    doc: 'Target number of voters; must be odd',
    note: 'A cluster with n voters tolerates the failure of (n-1)/2 of them. Servers that are neither voters nor standbys are spares.',
  }),
  standbys: setting({
    kind: integer('N', 0, 99),
    fallback: 3,
    group: 'cluster',
    doc: 'Target number of standbys, which replicate the data and replace failed voters',
  }),
  roleManagement: setting({
    kind: flag,
    fallback: true,
    group: 'cluster',
    doc: 'Whether the leader assigns roles automatically; on by default',
    note: 'With --no-role-management, roles change only through `dqlited cluster assign`. Only the role settings of the current leader apply.',
  }),
  roleInterval: setting({
    kind: time('MS', 50, hour),
    fallback: 1000,
    group: 'cluster',
    doc: 'How often the leader checks the members and their roles',
  }),
  forgetAfter: setting({
    kind: time('MS', 0, year),
    fallback: 0,
    group: 'cluster',
    doc: 'Remove a member that has been unreachable for this long; 0 disables removal',
    note: 'A voter is removed only after it has been replaced, so the quorum is never lost. A removed server has to rejoin with an empty data directory. The timer restarts when the leader changes.',
  }),
  followerBatchInterval: setting({
    kind: time('MS', 0, 1000),
    fallback: 50,
    group: 'cluster',
    doc: 'How often to send new entries to followers not needed for the quorum; 0 sends immediately',
    note: 'Batching saves those followers CPU time and fsyncs. If a follower in the quorum stalls, a write is delayed by up to a fifth of this interval.',
  }),
  slowDiskHandover: setting({
    kind: time('MS', 0, hour),
    fallback: 5000,
    group: 'cluster',
    doc: 'Transfer leadership when the disk of the leader has been slow for this long; 0 disables this',
    note: 'A disk counts as slow when a log append takes at least 5 ms, and at least four times as long as the fastest voter takes to respond. A server does this at most once a minute.',
  }),
} as const;
