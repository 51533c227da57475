import type { PlantedBug } from './planted-bug.ts';

/** Bugs in the communication between the Raft thread and the main thread. */
export const threadBugs: Readonly<Record<string, PlantedBug>> = {
  'the lease of a later leadership counts': {
    file: 'src/cluster/raft-thread/shared-leader-lease.ts',
    patches: [{ find: 'this.#term[0] === term && this', replace: 'term !== undefined && this' }],
    why: 'a main thread that has not heard of the leaders in between answers from before them',
    world: 'a main thread misses that leadership was lost and regained',
    violates: ['reads are not stale', 'linearizability'],
  },
  'a proposal of an earlier leadership is taken': {
    file: 'src/raft/raft.ts',
    patches: [
      {
        find: "state.kind === 'leader' && event.term === currentTerm(core)",
        replace: "state.kind === 'leader' && event.term <= currentTerm(core)",
      },
    ],
    why: 'a write that its client was told is lost is committed on top of what others wrote since',
    world: 'a main thread misses that leadership was lost and regained',
    violates: ['proposals commit in order, and only in their own term'],
  },
  'the machine proposes while leadership is handed over': {
    file: 'src/cluster/consensus/raft-consensus.ts',
    patches: [
      {
        find: "    if (this.#latest.state === 'leader') this.#announce();\n    try {",
        replace: '    try {',
      },
      {
        find: "latest.state === 'leader' && this.#handovers > 0",
        replace: "latest.state === 'leader' && this.#handovers < 0",
      },
    ],
    why: 'what is proposed behind the transfer is lost with the leadership',
    world: 'a leader hands over during writes',
    violates: ['a leader appends nothing after a handover'],
  },
  'the machine proposes while its leader is removed': {
    file: 'src/cluster/consensus/raft-consensus.ts',
    patches: [
      {
        find: 'change.id === this.#deps.self && !votes',
        replace: 'change.id === this.#deps.self && votes',
      },
    ],
    why: 'what is proposed behind the change is lost with the leadership',
    world: 'a leader demotes itself during writes',
    violates: ['a removed leader appends nothing'],
  },
  'a snapshot is taken while another is restored': {
    file: 'src/raft/driver.ts',
    patches: [{ find: 'if (this.#restoring > 0) {', replace: 'if (this.#restoring < 0) {' }],
    why: 'the snapshot holds half of one state and half of another',
    world: 'a follower gets many entries while it restores a snapshot',
    violates: ['no snapshot is taken during a restore'],
  },
  'own entries travel twice between the threads': {
    file: 'src/cluster/raft-thread/packed-entries.ts',
    patches: [
      { find: 'ticket ?? 0, size', replace: '0 * (ticket ?? 0), size' },
      { find: 'ticket === undefined ? entry.data.length : 0', replace: 'entry.data.length' },
    ],
    why: 'a leader applies its own transactions as if they were those of another',
    violates: ['the cluster recovers after the last fault'],
  },
};
