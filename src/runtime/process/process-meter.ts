import { type IntervalHistogram, monitorEventLoopDelay, performance } from 'node:perf_hooks';
import { getHeapStatistics } from 'node:v8';
import { system } from '../native/system.ts';

/** Statistics on the main thread's event loop delay. */
export interface DelaySample {
  /** The percentiles and the maximum cover the time since the previous sample. */
  readonly medianSeconds: number;
  readonly p99Seconds: number;
  readonly longestSeconds: number;
  /** The sum and count are cumulative since the first sample. */
  readonly sumSeconds: number;
  readonly count: number;
}

/** The process metrics that Node.js provides. */
export interface ProcessSample {
  readonly nodeVersion: string;
  /** Seconds since the Unix epoch. */
  readonly startedAtSeconds: number;
  readonly processorSeconds: number;
  readonly residentBytes: number;
  readonly heapBytes: number;
  readonly openFiles: number;
  /** The total time for which the main thread's event loop has been active. */
  readonly busySeconds: number;
  readonly delay: DelaySample;
}

/** The sampling interval for the event loop delay. */
const resolutionMs = 20;

/**
 * Collects process metrics. Event loop monitoring does not start until the first sample, because it
 * keeps waking an idle server.
 */
export class ProcessMeter {
  #delays: IntervalHistogram | undefined;
  #sumSeconds = 0;
  #count = 0;

  sample(): ProcessSample {
    const used = process.cpuUsage();
    return {
      nodeVersion: process.version,
      startedAtSeconds: performance.timeOrigin / 1000,
      processorSeconds: (used.user + used.system) / 1e6,
      residentBytes: system.residentBytes(),
      heapBytes: getHeapStatistics().used_heap_size,
      openFiles: system.descriptors().length,
      busySeconds: performance.eventLoopUtilization().active / 1000,
      delay: this.#delay(),
    };
  }

  #delay(): DelaySample {
    if (this.#delays === undefined) {
      this.#delays = monitorEventLoopDelay({ resolution: resolutionMs });
      this.#delays.enable();
    }
    const delays = this.#delays;
    // The histogram records the full time between wakeups, so subtract the nominal interval.
    const seconds = (ns: number): number => Math.max(0, ns / 1e9 - resolutionMs / 1000);
    const { count } = delays;
    const isEmpty = count === 0;
    this.#count += count;
    if (!isEmpty) this.#sumSeconds += seconds(delays.mean) * count;
    const sample = {
      medianSeconds: isEmpty ? 0 : seconds(delays.percentile(50)),
      p99Seconds: isEmpty ? 0 : seconds(delays.percentile(99)),
      longestSeconds: isEmpty ? 0 : seconds(delays.max),
      sumSeconds: this.#sumSeconds,
      count: this.#count,
    };
    delays.reset();
    return sample;
  }
}
