import type { PlantedBug } from './planted-bug.ts';

/** Bugs that only lost disks, unequal timing or suspended machines expose. */
export const machineBugs: Readonly<Record<string, PlantedBug>> = {
  'a server that has lost its disk votes before it is admitted': {
    file: 'src/raft/election.ts',
    patches: [
      { find: 'if (core.admission?.isOutdated === false) {', replace: 'if (false) {' },
      { find: 'if (admission === undefined || !granted)', replace: 'if (true)' },
    ],
    why: 'it elects a leader that lacks acknowledged writes',
    world: 'a follower loses its disk while the other one lags',
    violates: ['leader completeness'],
  },
  'a server counts toward the quorum before it is admitted': {
    file: 'src/raft/quorum.ts',
    patches: [
      {
        find: 'progress.admissionIndex > core.commitIndex',
        replace: 'progress.admissionIndex < 0',
      },
    ],
    why: 'a deposed leader commits with a server that has forgotten the newer term',
    world: 'a deposed leader reaches a server that has lost its disk',
    violates: ['committed entries never change', 'reads are not stale'],
  },
  'a leader assumes that its followers promise as long as it does': {
    file: 'src/raft/leader-lease.ts',
    patches: [{ find: 'Math.min(standing?.promiseMs ?? 0, ownMs)', replace: 'ownMs' }],
    why: 'followers with shorter timeouts elect another leader during the lease',
    world: 'a leader with longer timeouts than its followers is cut off',
    violates: ['no election during a lease', 'reads are not stale'],
  },
  'a restarted server keeps its promise only for its new election timeout': {
    file: 'src/raft/raft.ts',
    patches: [{ find: 'after(heardAt, options.maxPromiseMs)', replace: 'never' }],
    why: 'the lease relies on the longer promise from before the restart',
    world: 'the followers of a leader restart with shorter timeouts',
    violates: ['no election during a lease', 'reads are not stale'],
  },
  'a follower promises more than it keeps after a restart': {
    file: 'src/raft/following.ts',
    patches: [{ find: 'Math.min(promiseMs, options.maxPromiseMs)', replace: 'promiseMs' }],
    why: 'the lease outlasts the wait after the restart',
    world: 'the followers of a leader restart with shorter timeouts',
    violates: ['no election during a lease', 'reads are not stale'],
  },
  'Raft does not count the time that its machine was suspended': {
    file: 'src/raft/raft.ts',
    patches: [{ find: 'core.suspendedMs = suspendedMs;', replace: '' }],
    why: 'a deposed leader renews its lease from promises that have expired',
    world: 'a leader is suspended until another one is elected',
    violates: ['no election during a lease', 'reads are not stale'],
  },
  'the main thread checks the lease only on the monotonic clock': {
    file: 'src/cluster/raft-thread/shared-leader-lease.ts',
    patches: [{ find: 'this.#clock.wallMs?.() ?? 0', replace: '0' }],
    why: 'a deposed leader serves reads before Raft notices the suspension',
    world: 'a leader is suspended until another one is elected',
    violates: ['no election during a lease', 'reads are not stale'],
  },
};
