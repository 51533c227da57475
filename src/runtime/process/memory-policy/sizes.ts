/**
 * The memory policy decides how much memory a server keeps beyond its data. This file has its
 * sizes, heap-options.ts tunes V8, collector.ts decides when to collect garbage, and allocator.ts
 * returns free memory to the system. Each cache has a small base, and grows toward its limit only
 * while something would miss the memory.
 */

const mib = 1024 ** 2;

/**
 * Returns the `resourceLimits` for a thread's young generation, which V8 divides into three
 * semi-spaces. Left alone, each thread's would grow to 100 MiB or more under load. The main thread
 * of `dqlited start` gets its size from bin/dqlited, because only a flag of `node` can set it.
 */
export function youngGeneration(thread: keyof typeof semiSpaceMib): {
  maxYoungGenerationSizeMb: number;
} {
  return { maxYoungGenerationSizeMb: 3 * semiSpaceMib[thread] };
}

const semiSpaceMib = { main: 16, raft: 8, sql: 8, archive: 8 } as const;

/** How much garbage the main thread's old generation may gather between collections. */
export const oldGarbageBytes = 64 * mib;

/** How much a thread's buffers may grow between collections, while those are cheap. V8 allows 64 MiB. */
export const bufferGarbageBytes = 48 * mib;

/** The applied log that stays in memory although every follower has it. */
export const baseLogBytes = 4 * mib;

/** The log that stays in memory for lagging followers, and the backlog that may wait for the disk. */
export const maxLogBytes = 64 * mib;

/** The size up to which the connection pool keeps connections that have been used only once. */
export const basePoolBytes = 16 * mib;

/** Larger blocks go back to the system when they are freed. Page slabs and log entries are smaller. */
export const maxRetainedBytes = 4 * mib;

/** A busy server returns its free memory whenever it has grown by this much. */
export const trimGrowthBytes = 64 * mib;
