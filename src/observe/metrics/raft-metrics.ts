import type { ServerStatus } from '../status.ts';
import { histogramValues, type Value } from './exposition.ts';
import type { Metric } from './metric.ts';
import type { Sample } from './sample.ts';

/**
 * Returns one metric sample per cluster member, skipping this server and any member for which
 * `read` returns undefined.
 */
function ofMembers(
  { status }: Sample,
  read: (member: ServerStatus) => number | undefined,
): readonly Value[] {
  return status.servers.flatMap((member) => {
    const value = member.id === status.id ? undefined : read(member);
    const { id, address, role } = member;
    return value === undefined ? [] : [{ labels: { id, address, role }, value }];
  });
}

const memberMetrics: readonly Metric[] = [
  {
    name: 'dqlited_raft_members',
    type: 'gauge',
    help: 'Members of the cluster by role',
    read: ({ status }) =>
      ['voter', 'standby', 'spare'].map((role) => ({
        labels: { role },
        value: status.servers.filter((member) => member.role === role).length,
      })),
  },
  {
    name: 'dqlited_raft_member_connected',
    type: 'gauge',
    help: '1 if this server is connected to the member',
    read: (sample) => ofMembers(sample, ({ connected }) => Number(connected)),
  },
  {
    name: 'dqlited_raft_member_lag_entries',
    type: 'gauge',
    help: 'Log entries that a member has not yet written to disk. Reported only by the leader',
    read: (sample) =>
      ofMembers(sample, ({ matchIndex }) =>
        matchIndex === undefined ? undefined : Math.max(0, sample.status.lastIndex - matchIndex),
      ),
  },
  {
    name: 'dqlited_raft_member_silent_seconds',
    type: 'gauge',
    help: 'Time since the last response from a member. Reported only by the leader',
    read: (sample) =>
      ofMembers(sample, ({ answeredMs }) =>
        answeredMs === undefined ? undefined : answeredMs / 1000,
      ),
  },
  {
    name: 'dqlited_raft_tolerated_failures',
    type: 'gauge',
    help: 'How many more voters can fail before writes stop. Reported only by the leader',
    read: ({ status }) =>
      status.toleratedFailures === undefined ? [] : [{ value: status.toleratedFailures }],
  },
];

const diskMetrics: readonly Metric[] = [
  {
    name: 'dqlited_log_append_duration_seconds',
    type: 'histogram',
    help: 'Latency of durable appends to the log',
    read: ({ node }) => histogramValues(node.counts.appends),
  },
  {
    name: 'dqlited_log_appended_bytes_total',
    type: 'counter',
    help: 'Total size of the entries appended to the log',
    read: ({ node }) => [{ value: node.counts.appendedBytes }],
  },
  {
    name: 'dqlited_snapshot_duration_seconds',
    type: 'histogram',
    help: 'Time taken to write a snapshot to disk',
    read: ({ node }) => histogramValues(node.counts.snapshots),
  },
  {
    name: 'dqlited_snapshots_received_total',
    type: 'counter',
    help: 'Snapshots received from a leader',
    read: ({ node }) => [{ value: node.counts.receivedSnapshots }],
  },
  {
    name: 'dqlited_disk_free_bytes',
    type: 'gauge',
    help: 'Free space in the file system of the data directory',
    read: ({ freeDiskBytes }) => (freeDiskBytes === undefined ? [] : [{ value: freeDiskBytes }]),
  },
  {
    name: 'dqlited_disk_full',
    type: 'gauge',
    help: '1 while the server rejects writes because its disk is full',
    read: ({ status }) => [{ value: Number(status.lacksSpace) }],
  },
];

const scrubMetrics: readonly Metric[] = [
  {
    name: 'dqlited_disk_damage_total',
    type: 'counter',
    help: 'Corrupt regions found in the files of this server',
    read: ({ status }) => [{ value: status.scrub.damaged }],
  },
  {
    name: 'dqlited_rescued_pages_total',
    type: 'counter',
    help: 'Corrupt pages that were fetched from other servers while requests waited',
    read: ({ status }) => [{ value: status.scrub.rescued }],
  },
  {
    name: 'dqlited_scrub_age_seconds',
    type: 'gauge',
    help: 'Time since the last complete scrub of the files of this server. See --scrub-interval',
    read: ({ status: { scrub } }) =>
      scrub.ageMs === undefined ? [] : [{ value: scrub.ageMs / 1000 }],
  },
];

const archiveMetrics: readonly Metric[] = [
  {
    name: 'dqlited_archive_age_seconds',
    type: 'gauge',
    help: 'Backup lag: every write acknowledged longer ago than this is backed up. See --backup-to',
    read: ({ status: { archive } }) =>
      archive?.ageMs === undefined ? [] : [{ value: archive.ageMs / 1000 }],
  },
  {
    name: 'dqlited_archive_lags',
    type: 'gauge',
    help: '1 while the backup lag exceeds both one minute and ten times --backup-interval',
    read: ({ status: { archive } }) =>
      archive === undefined ? [] : [{ value: Number(archive.lags) }],
  },
];

export const raftMetrics: readonly Metric[] = [
  {
    name: 'dqlited_raft_is_leader',
    type: 'gauge',
    help: '1 if this server is the leader',
    read: ({ status }) => [{ value: Number(status.state === 'leader') }],
  },
  {
    name: 'dqlited_raft_knows_leader',
    type: 'gauge',
    help: '1 if this server is the leader or knows the leader',
    read: ({ status }) => [{ value: Number(status.leader !== undefined) }],
  },
  {
    name: 'dqlited_raft_term',
    type: 'gauge',
    help: 'The current Raft term. An election after servers restart may skip many terms',
    read: ({ status }) => [{ value: status.term }],
  },
  {
    name: 'dqlited_raft_elections_total',
    type: 'counter',
    help: 'Elections in which this server was a candidate',
    read: ({ node }) => [{ value: node.counts.elections }],
  },
  {
    name: 'dqlited_raft_leader_changes_total',
    type: 'counter',
    help: 'Leader changes seen by this server',
    read: ({ node }) => [{ value: node.counts.leaderChanges }],
  },
  {
    name: 'dqlited_raft_committed_index',
    type: 'gauge',
    help: 'Highest log index that this server knows to be committed',
    read: ({ node }) => (node.raft === undefined ? [] : [{ value: node.raft.clusterCommit }]),
  },
  {
    name: 'dqlited_raft_applied_index',
    type: 'gauge',
    help: 'Highest log index that this server has applied to its databases',
    read: ({ status }) => [{ value: status.appliedIndex }],
  },
  ...memberMetrics,
  ...diskMetrics,
  ...scrubMetrics,
  ...archiveMetrics,
];
