import type { Clock } from '../../base/clock.ts';
import { SerialQueue } from '../../base/serial-queue.ts';

/**
 * A memory reservation expires after this long, so that a task that is stuck on a slow client or a
 * hung server cannot block the tasks queued behind it. By then the task has normally allocated its
 * memory, which is counted in the resident set size instead.
 */
export const reservationMs = 1000;

export interface MemoryReservationsDependencies {
  readonly clock: Clock;
  /**
   * Returns how many more bytes the process may allocate. Negative if its resident memory is
   * already too high.
   */
  readonly headroomBytes: () => number;
  /** Frees garbage. */
  readonly reclaim: () => Promise<void>;
}

/**
 * Queues tasks that are about to allocate a known, large amount of memory. Polling the resident
 * size cannot stop such tasks in time, because many of them may start between two readings.
 *
 * No task is rejected, because a task's input already occupies memory, which is freed when the task
 * finishes. If there is not enough headroom, tasks run one at a time, each after a garbage
 * collection.
 */
export class MemoryReservations {
  readonly #deps: MemoryReservationsDependencies;
  readonly #queue = new SerialQueue();
  #reservedBytes = 0;
  #waiting = 0;
  #onRelease: (() => void) | undefined;

  constructor(deps: MemoryReservationsDependencies) {
    this.#deps = deps;
  }

  get reservedBytes(): number {
    return this.#reservedBytes;
  }

  /** True while any task is waiting for its reservation. */
  get hasBacklog(): boolean {
    return this.#waiting > 0;
  }

  /** Waits until `bytes` may be allocated. Returns an idempotent function that releases them. */
  reserve(bytes: number): Promise<() => void> {
    const { headroomBytes, reclaim } = this.#deps;
    const fits = (): boolean => this.#reservedBytes + bytes <= headroomBytes();
    const admit = async (): Promise<() => void> => {
      while (this.#reservedBytes > 0 && !fits()) {
        await new Promise<void>((resolve) => {
          this.#onRelease = resolve;
        });
      }
      if (!fits()) await reclaim();
      return this.#grant(bytes);
    };
    this.#waiting++;
    return this.#queue.run(admit).finally(() => this.#waiting--);
  }

  #grant(bytes: number): () => void {
    let isReleased = false;
    const release = (): void => {
      if (isReleased) return;
      isReleased = true;
      expiry.cancel();
      this.#reservedBytes -= bytes;
      this.#onRelease?.();
    };
    const expiry = this.#deps.clock.after(reservationMs, release);
    this.#reservedBytes += bytes;
    return release;
  }
}
