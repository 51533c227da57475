import type { PlantedBug } from './planted-bug.ts';
import { clientBugs } from './planted-client-bugs.ts';
import { concurrentBugs } from './planted-concurrent-bugs.ts';
import { copyBugs } from './planted-copy-bugs.ts';
import { formingBugs } from './planted-forming-bugs.ts';
import { leaseBugs } from './planted-lease-bugs.ts';
import { livenessBugs } from './planted-liveness-bugs.ts';
import { machineBugs } from './planted-machine-bugs.ts';
import { raftBugs } from './planted-raft-bugs.ts';
import { sqlBugs } from './planted-sql-bugs.ts';
import { storageBugs } from './planted-storage-bugs.ts';
import { threadBugs } from './planted-thread-bugs.ts';

/** All planted bugs by name. A simulator run has at most one of them. */
export const plantedBugs: Readonly<Record<string, PlantedBug>> = {
  ...storageBugs,
  ...raftBugs,
  ...machineBugs,
  ...livenessBugs,
  ...sqlBugs,
  ...threadBugs,
  ...formingBugs,
  ...clientBugs,
  ...concurrentBugs,
  ...leaseBugs,
  ...copyBugs,
};
