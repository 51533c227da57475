import type { Metric } from './metric.ts';

export const processMetrics: readonly Metric[] = [
  {
    name: 'dqlited_event_loop_delay_seconds',
    type: 'summary',
    help: 'Event loop delay of the main thread. The quantiles cover the time since the last scrape',
    read: ({ process: { delay } }) => [
      { labels: { quantile: '0.5' }, value: delay.medianSeconds },
      { labels: { quantile: '0.99' }, value: delay.p99Seconds },
      { labels: { quantile: '1' }, value: delay.longestSeconds },
      { suffix: '_sum', value: delay.sumSeconds },
      { suffix: '_count', value: delay.count },
    ],
  },
  {
    name: 'dqlited_longest_turn_seconds',
    type: 'gauge',
    help: 'Longest event loop iteration in the last minute. The label `thread` is main (delays clients) or raft (delays writes). `dqlited status` shows the cause',
    read: ({ status: { longestTurns } }) =>
      Object.entries(longestTurns).map(([thread, { ms }]) => ({
        labels: { thread },
        value: ms / 1000,
      })),
  },
  {
    name: 'dqlited_event_loop_busy_seconds_total',
    type: 'counter',
    help: 'Time that the event loop of the main thread was busy. Its rate is at most 1',
    read: ({ process }) => [{ value: process.busySeconds }],
  },
  {
    name: 'dqlited_page_memory_bytes',
    type: 'gauge',
    help: 'Memory used by database pages, including old versions that are still being read. See --memory',
    read: ({ pageBytes }) => [{ value: pageBytes }],
  },
  {
    name: 'dqlited_heap_memory_bytes',
    type: 'gauge',
    help: 'JavaScript heap memory of the main thread',
    read: ({ process }) => [{ value: process.heapBytes }],
  },
  {
    name: 'dqlited_process_resident_memory_bytes',
    type: 'gauge',
    help: 'Resident memory of the whole process',
    read: ({ process }) => [{ value: process.residentBytes }],
  },
  {
    name: 'dqlited_process_cpu_seconds_total',
    type: 'counter',
    help: 'CPU time of all threads',
    read: ({ process }) => [{ value: process.processorSeconds }],
  },
  {
    name: 'dqlited_process_open_fds',
    type: 'gauge',
    help: 'Open file descriptors',
    read: ({ process }) => [{ value: process.openFiles }],
  },
  {
    name: 'dqlited_process_start_time_seconds',
    type: 'gauge',
    help: 'Start time of the process, in seconds since the Unix epoch',
    read: ({ process }) => [{ value: process.startedAtSeconds }],
  },
];
