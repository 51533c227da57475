/*
 * Which queued job runs next, on which thread, and whether the pool may grow. With foreign code,
 * jobs fall into two groups that are kept apart, because foreign code may end its thread: *plain*
 * transactions, which have moved for their length, and all else. Each group may have `maxThreads`.
 */

export interface JobView {
  readonly statement: { readonly client: string; readonly database: object };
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
  /** True with foreign code. */
  readonly hasGroups?: boolean;
  readonly hasMemory: () => boolean;
}

/**
 * The fraction of the threads that is reserved for jobs whose client or database has no thread yet.
 * One client may serve many tenants, and one tenant may have many clients, so the last half of the
 * reserve is for jobs of which neither has one.
 */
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
  if (!pool.hasGroups) {
    const mayGrow = threads.size < maxThreads && hasMemory();
    return !mayGrow && ![...threads].some(({ isVacant }) => isVacant);
  }
  if (mayGrowFor(pool, job) && hasMemory()) return false;
  return holdsPlain(thread) === job.isPlain || groupSize(pool, job) === 0;
}

/**
 * Picks a job whose client and database have the fewest threads, or none if none may have another.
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
  const running: JobView['statement'][] = [];
  for (const { job } of threads) if (job !== undefined) running.push(job.statement);
  const free = maxThreads - running.length;
  const reserved = Math.floor(maxThreads * reservedShare);
  let next: Job | undefined;
  let fewest = Number.POSITIVE_INFINITY;
  for (const job of queue) {
    let ofClient = 0;
    let ofDatabase = 0;
    for (const { client, database } of running) {
      if (client === job.statement.client) ofClient++;
      if (database === job.statement.database) ofDatabase++;
    }
    const count = ofClient + ofDatabase;
    if (ofClient > 0 && ofDatabase > 0 && free <= reserved) continue;
    if (count > 0 && free <= Math.ceil(reserved / 2)) continue;
    if (count > fewest || !fits(job)) continue;
    const isBefore = job.isShort === next?.isShort ? prefersNewest : job.isShort;
    if (count === fewest && !(threads.size < maxThreads && isBefore)) continue;
    next = job;
    fewest = count;
  }
  return next;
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
