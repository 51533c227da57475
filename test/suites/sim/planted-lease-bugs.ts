import type { PlantedBug } from './planted-bug.ts';

/** Bugs in the leases of `dqlited run --exclusive`. */
export const leaseBugs: Readonly<Record<string, PlantedBug>> = {
  'a new leader counts an exclusive lease from the start of its process': {
    file: 'src/run/server/lease-keeper.ts',
    patches: [{ find: 'this.#leadingSince = this.#deps.clock.now();', replace: '' }],
    why: 'a standby starts while the holder still relies on its last renewal',
    world: 'exclusive leases change hands while leaders fail',
    violates: ['one holder per exclusive lease'],
  },
  'a writer may be in any exclusive lease, or in none': {
    file: 'src/gateway/writes/write-access.ts',
    patches: [{ find: 'if (holder?.id === this.lease) return;', replace: 'if (holder) return;' }],
    why: "the holder's cache is stale, and former holders commit",
    world: 'exclusive leases change hands while leaders fail',
    violates: ['only the holder of an exclusive lease writes'],
  },
};
