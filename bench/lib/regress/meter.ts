import { readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import type { ServerProcess } from '../../../test/support/server-process.ts';
import { cpuTimeUs, preciseCpuTimeUs } from '../machine/processes.ts';

/** What some processes have used. */
export interface Usage {
  readonly cpuMs: number;
  /** The peak resident memory of the largest process. */
  readonly megabytes: number;
}

/** The most by which rounding to clock ticks can overstate an interval's user and system time. */
const roundingUs = 20_000;
const quietMs = 20;
const quietShare = 0.1;
const maxQuietChecks = 50;

/** Measures processes from its creation, or from their start if that is later. */
export class Meter {
  readonly #processes: () => readonly ServerProcess[];
  readonly #starts = new Map<number, readonly [number, number]>();

  /** @param processes returns the processes that are running */
  constructor(processes: () => readonly ServerProcess[]) {
    this.#processes = processes;
    for (const { processId } of processes()) {
      // Resets VmHWM to the current resident memory.
      writeFileSync(`/proc/${processId}/clear_refs`, '5');
      this.#starts.set(processId, [preciseCpuTimeUs(processId), cpuTimeUs(processId)]);
    }
  }

  usage(): Usage {
    const peaks = this.#processes().map(({ processId }) => {
      const status = readFileSync(`/proc/${processId}/status`, 'utf8');
      return Number(/VmHWM:\s*(\d+)/.exec(status)?.[1]) * 1.024e-3;
    });
    return { cpuMs: this.#cpuMs(), megabytes: Math.max(0, ...peaks) };
  }

  /** Waits up to a second for the work that follows a response, such as a checkpoint. */
  async untilQuiet(): Promise<void> {
    for (let check = 0; check < maxQuietChecks; check++) {
      const beforeMs = this.#cpuMs();
      await pause(quietMs);
      if (this.#cpuMs() - beforeMs < quietShare * quietMs) return;
    }
  }

  #cpuMs(): number {
    let sumUs = 0;
    for (const { processId } of this.#processes()) {
      const [preciseUs, coarseUs] = this.#starts.get(processId) ?? [0, 0];
      // Both are lower bounds, because the precise clock forgets the threads that have exited.
      sumUs += Math.max(
        preciseCpuTimeUs(processId) - preciseUs,
        cpuTimeUs(processId) - coarseUs - roundingUs,
        0,
      );
    }
    return sumUs / 1000;
  }
}
