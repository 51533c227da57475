import { type IntervalHistogram, monitorEventLoopDelay, performance } from 'node:perf_hooks';
import { getHeapStatistics } from 'node:v8';
import { system } from '../../native/system.ts';

/** How long the event loop of the main thread kept something waiting that was due. */
export interface DelaySample {
  /** Since the last sample. */
  readonly medianSeconds: number;
  readonly p99Seconds: number;
  readonly longestSeconds: number;
  /** Since the first sample. */
  readonly sumSeconds: number;
  readonly count: number;
}

/** The figures that Node.js has of the process. */
export interface ProcessSample {
  readonly nodeVersion: string;
  /** Seconds since 1970. */
  readonly startedAtSeconds: number;
  readonly processorSeconds: number;
  readonly residentBytes: number;
  readonly heapBytes: number;
  readonly openFiles: number;
  /** Seconds in which the main thread did not wait for events. */
  readonly busySeconds: number;
  readonly delay: DelaySample;
}

/** How often the delay of the event loop is measured. */
const RESOLUTION_MS = 20;

/** Measures the process. The event loop is watched from the first sample on, because this wakes up an idle server. */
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
      this.#delays = monitorEventLoopDelay({ resolution: RESOLUTION_MS });
      this.#delays.enable();
    }
    const delays = this.#delays;
    // The histogram has the time between two wake-ups, which should be the resolution.
    const seconds = (ns: number): number => Math.max(0, ns / 1e9 - RESOLUTION_MS / 1000);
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
