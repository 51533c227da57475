import type { PlantedBug } from './planted-bug.ts';

/** Bugs that only copies, rollbacks and moves of data directories expose. */
export const copyBugs: Readonly<Record<string, PlantedBug>> = {
  'a restarted server skips a fixed number of terms': {
    file: 'src/raft/term-skip.ts',
    patches: [{ find: 'core.random.int(1, core.options.maxTermSkip)', replace: '10_000' }],
    why: 'two starts from one disk elect leaders in the same term, and their logs are spliced',
    world: 'copies',
    violates: ['log matching'],
  },
  'evidence against a directory is ignored at an unchanged address': {
    file: 'src/cluster/consensus/milestone-tracker.ts',
    patches: [
      {
        find: 'if (seen === undefined || ',
        replace: 'if (seen === undefined || seen.address === this.#deps.self.address || ',
      },
    ],
    why: 'a rolled-back server elects a leader that lacks acknowledged writes',
    world: 'copies',
    isRare: true,
    violates: ['acknowledged writes are kept'],
  },
  'the consent of an outdated server counts like a vote': {
    file: 'src/raft/election.ts',
    patches: [
      {
        find: 'replicas(core).every(({ id }) => granted.has(id) || consents.has(id))',
        replace: 'granted.size + consents.size >= majority(voters(core).length)',
      },
    ],
    why: 'the newest log is that of an absent voter, and its writes are lost',
    world: 'copies',
    isRare: true,
    violates: ['acknowledged writes are kept'],
  },
  'a restarted sole voter leads without asking its standbys': {
    file: 'src/raft/raft.ts',
    patches: [{ find: 'after(now, standbyWaitMs(core))', replace: 'now' }],
    why: 'a rolled-back voter overrules a running standby that has every write',
    world: 'copies',
    isRare: true,
    violates: ['acknowledged writes are kept'],
  },
  'outdated voters elect a leader without their standbys': {
    file: 'src/raft/election.ts',
    patches: [{ find: 'replicas(core).every(', replace: 'voters(core).every(' }],
    why: 'a voter that knows that it is outdated leads, and a standby sets newer writes aside',
    world: 'copies',
    isRare: true,
    violates: ['acknowledged writes are kept'],
  },
  'a transfer is not repeated in a drawn term': {
    file: 'src/raft/election.ts',
    patches: [{ find: 'if (mayHelp) startElection(core, true, true);', replace: '' }],
    why: 'a restarted voter refuses its vote, and any server wins after a timeout',
    world: 'copies',
    isRare: true,
    violates: ['a transfer ends at its target'],
  },
  'every rise of the term is limited': {
    file: 'src/raft/terms.ts',
    patches: [{ find: 'Math.max(start.term, freeTerms)', replace: 'start.term' }],
    why: 'a member that has missed many restarts ignores its leader for minutes',
    world: 'copies',
    violates: ['the cluster recovers after the last fault'],
  },
  'a server accepts peers of another cluster': {
    file: 'src/cluster/peers/peers.ts',
    patches: [{ find: 'cluster !== (own ?? cluster)', replace: 'false' }],
    why: 'a server with the same id at a reused address is taken for a member',
    world: 'copies',
    violates: ['clusters stay apart', 'only an outdated directory is taken for one'],
  },
};
