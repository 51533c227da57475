import type { PlantedBug } from './planted-bug.ts';

/** Bugs that lose no data, but keep a healthy majority from serving clients. */
export const livenessBugs: Readonly<Record<string, PlantedBug>> = {
  'a follower that receives a snapshot counts as silent': {
    file: 'src/raft/snapshots.ts',
    patches: [
      { find: '  progress.heardAt = core.now;\n', replace: '' },
      { find: 'now < snapshotDeadline ? now : heardAt', replace: 'false ? now : heardAt' },
    ],
    why: 'the leader steps down in the middle of every transfer, and nothing is ever written again',
    world: 'a bare majority must serve clients',
    violates: ['a majority serves clients in time'],
  },
  'a leader only counts the answers of C servers': {
    file: 'src/raft/reads.ts',
    patches: [{ find: '  if (voters(core).some(needsEntry)) appendBarrier(core);\n', replace: '' }],
    why: 'after lost messages the leader cannot prove its leadership, and reads hang',
    world: 'a bare majority must serve clients',
    violates: ['a majority serves clients in time'],
  },
};
