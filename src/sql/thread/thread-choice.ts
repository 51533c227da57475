/*
 * Which queued job runs next, on which thread, and whether the pool may grow. With foreign code,
 * jobs fall into two groups that are kept apart, because foreign code may end its thread: *plain*
 * transactions, which have moved for their length, and all else. Each group may have `maxThreads`.
 */

export interface JobView {
  readonly statement: { readonly client: string };
  readonly isPlain: boolean;
  readonly isShort: boolean;
}

export interface ThreadView {
  readonly job: JobView | undefined;
  readonly lanes: ReadonlySet<{ readonly isPlain: boolean }>;
  readonly isVacant: boolean;
}

export interface PoolView {
  readonly threads: ReadonlySet<ThreadView>;
  readonly maxThreads: number;
  readonly hasMemory: () => boolean;
}

/** The fraction of threads reserved for clients that do not have a thread yet. */
const reservedShare = 1 / 4;

/** Returns true if the pool may exceed `maxThreads` for a job that has no lane yet. */
export function mayGrowFor(pool: PoolView, job: JobView): boolean {
  const { maxThreads, threads } = pool;
  return threads.size < 2 * maxThreads && groupSize(pool, job) < maxThreads;
}

/** Lanes delay each other, so a job opens one beside others only if there can be no further thread. */
export function mayOpenLane(pool: PoolView, thread: ThreadView, job: JobView): boolean {
  const { hasMemory, maxThreads, threads } = pool;
  if (thread.lanes.size === 0)
    return threads.size <= maxThreads || groupSize(pool, job) < maxThreads;
  if (mayGrowFor(pool, job) && hasMemory()) return false;
  return holdsPlain(thread) === job.isPlain || groupSize(pool, job) === 0;
}

/**
 * Picks a job of the client that has the fewest threads, or none if no client may have another.
 *
 * Once the pool is at its maximum size, the oldest job goes first. While it grows, jobs that were
 * short last time go first, so that they do not wait behind a burst of long ones. Among the rest, the
 * caller alternates between the newest and the oldest, so that neither waits for a whole burst.
 * @param queue oldest first
 */
export function chooseJob<Job extends JobView>(
  { maxThreads, threads }: PoolView,
  queue: Iterable<Job>,
  fits: (job: Job) => boolean,
  prefersNewest: boolean,
): Job | undefined {
  const clients: string[] = [];
  for (const { job } of threads) if (job !== undefined) clients.push(job.statement.client);
  let next: Job | undefined;
  let fewest = Number.POSITIVE_INFINITY;
  for (const job of queue) {
    let count = 0;
    for (const client of clients) if (client === job.statement.client) count++;
    if (count > fewest || !fits(job)) continue;
    const isBefore = job.isShort === next?.isShort ? prefersNewest : job.isShort;
    if (count === fewest && !(threads.size < maxThreads && isBefore)) continue;
    next = job;
    fewest = count;
  }
  const isReserved = maxThreads - clients.length <= Math.floor(maxThreads * reservedShare);
  return fewest > 0 && isReserved ? undefined : next;
}

/** Counts the threads that are in use for the job's group. */
function groupSize({ threads }: PoolView, { isPlain }: JobView): number {
  let count = 0;
  for (const thread of threads) if (!thread.isVacant && holdsPlain(thread) === isPlain) count++;
  return count;
}

function holdsPlain({ lanes }: ThreadView): boolean {
  for (const lane of lanes) if (lane.isPlain) return true;
  return false;
}
