import { createHistogram, performance } from 'node:perf_hooks';
import { getHeapStatistics } from 'node:v8';
import { sampleDelays } from '../../base/passive-clock.ts';
import { system } from '../native/system.ts';
import { backgroundClock, eventLoop } from './node-clock.ts';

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

/** Collects process metrics. The event loop's delay is measured from the first sample on. */
export class ProcessMeter {
  /** In nanoseconds. A histogram cannot record 0. */
  readonly #delays = createHistogram();
  readonly #timer = sampleDelays(backgroundClock, eventLoop, resolutionMs, (ms) =>
    this.#delays.record(Math.max(1, Math.round(ms * 1e6))),
  );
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

  close(): void {
    this.#timer.cancel();
  }

  #delay(): DelaySample {
    const delays = this.#delays;
    const seconds = (ns: number): number => ns / 1e9;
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
