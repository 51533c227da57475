import type { PlantedBug } from './planted-bug.ts';

/** Bugs in the creation of a new cluster. */
export const formingBugs: Readonly<Record<string, PlantedBug>> = {
  'a cluster is founded without the servers that do not answer': {
    file: 'src/cluster/forming/next-step.ts',
    patches: [
      { find: 'if (silent.length > 0 && mayLeaveOut.length === 0) {', replace: 'if (false) {' },
      { find: 'if (reports.length < atLeast && mayLeaveOut', replace: 'if (false && mayLeaveOut' },
      { find: 'silent.length > 0 ? mayLeaveOut : reports', replace: 'reports' },
    ],
    why: 'a server that has lost its disk founds a second cluster while the others are down',
    world: 'forming',
    violates: ['at most one cluster forms'],
  },
  'members without a leader do not count': {
    file: 'src/cluster/forming/next-step.ts',
    patches: [
      {
        find: "reports.filter(({ state }) => state === 'member')",
        replace: "reports.filter(({ state, leader }) => state === 'member' && leader)",
      },
    ],
    why: 'a founder that comes late wants to found another cluster, and the others lack its vote',
    world: 'forming',
    violates: ['all servers join one cluster'],
  },
  'a cluster is founded without asking the others whether they agree': {
    file: 'src/cluster/forming/formation.ts',
    patches: [
      { find: 'return (await this.#allAgree(founding)) ? this', replace: 'return true ? this' },
    ],
    why: 'two servers found different clusters, and no majority has the log of one of them',
    world: 'forming',
    isRare: true,
    violates: ['at most one cluster forms', 'all servers join one cluster'],
  },
};
