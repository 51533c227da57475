import type { RaftThread } from '../cluster/raft-thread/raft-thread.ts';
import type { MemoryQueue } from '../gateway/waiting/memory-queue.ts';
import { rateLimited } from '../observe/warnings.ts';
import { loadNativeAddon } from '../runtime/native/addon.ts';
import { system } from '../runtime/native/system.ts';
import { MemoryGuard } from '../runtime/process/memory-guard.ts';
import { releaseFreeMemory } from '../runtime/process/memory-policy/allocator.ts';
import { collectGarbage } from '../runtime/process/memory-policy/collector.ts';
import { nodeClock, passiveClock } from '../runtime/process/node-clock.ts';
import { takeDemand } from '../runtime/process/shared-headroom.ts';
import { enforcedMemoryLimit, memoryBudget } from '../settings/config.ts';
import type { PageStore } from '../vfs/page-store.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';
import type { StartedSql } from './start-sql.ts';

/** How much of the page cache, in slabs of 1 MiB, yields at a time to a statement that needs memory. */
const slabsPerShrink = 64;

/** The modules that can release memory or stop allocating it. */
interface GuardedModules {
  readonly queue: MemoryQueue;
  readonly raft: Pick<RaftThread, 'reclaim'>;
  readonly store: PageStore;
  readonly sql: StartedSql;
}

/**
 * Starts monitoring the memory usage of the process. Returns undefined if there is no limit or the
 * server is embedded.
 */
export function guardMemory(
  deps: DaemonDependencies,
  { queue, raft, store, sql: { headroom, threads } }: GuardedModules,
): MemoryGuard | undefined {
  const { config, isEmbedded, logger } = deps;
  const budget = memoryBudget(config);
  if (budget === undefined) return undefined;
  const { cacheBytes, limitBytes } = budget;
  const from = config.memoryLimit === undefined ? 'cgroup' : '--memory-limit';
  logger.info({ limitBytes, from, cacheBytes }, 'sized for a memory limit');
  if (isEmbedded === true) return undefined;
  const { addon } = loadNativeAddon();
  const guard = new MemoryGuard({
    clock: nodeClock,
    // An SQL thread can allocate quickly while the main thread sleeps.
    relaxedClock: () => (threads.isBusy ? nodeClock : passiveClock),
    limitBytes,
    residentBytes: () => system.residentBytes(),
    reclaim: async (isAwaited) => {
      void threads.retireIdle();
      // The waiting thread refers to every slab, so garbage collection could not free any of them.
      if (isAwaited && addon !== undefined) {
        store.memory.shrink(slabsPerShrink, (slab) => addon.discardMemory(new Uint8Array(slab)));
      }
      store.memory.frames.dropSpares();
      // By itself, the Raft thread collects only after it has been idle for longer than a statement
      // waits. The call fails only if that thread has ended.
      await Promise.all([collectGarbage(), isAwaited && raft.reclaim().catch(() => {})]);
      // The thread that produced a large row has finished by now, but its heap still has a copy.
      await threads.retireIdle();
      releaseFreeMemory();
    },
    hasDemand: () => headroom !== undefined && takeDemand(headroom),
    queue: enforcedMemoryLimit(deps) === undefined ? undefined : queue,
    onThrottle: rateLimited((residentBytes) =>
      logger.warn(
        { residentBytes, limitBytes },
        'memory is nearly exhausted, so new requests are throttled: see --memory-limit',
      ),
    ),
  });
  // A reservation only delays work, so it also applies to a limit that is too low to enforce.
  queue.reserve ??= (bytes) => guard.reservations.reserve(bytes);
  threads.hasBacklog = () => guard.reservations.hasBacklog;
  return guard;
}
