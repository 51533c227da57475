import type { Metric } from './metric.ts';

export const processMetrics: readonly Metric[] = [
  {
    name: 'dqlited_event_loop_delay_seconds',
    type: 'summary',
    help: 'How much too late the main thread does what is due. The quantiles are those since the last reading',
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
    help: 'The longest turn of an event loop in the last minute. thread: main (clients wait) or raft (writes wait). `dqlited status` says why',
    read: ({ status: { longestTurns } }) =>
      Object.entries(longestTurns).map(([thread, { ms }]) => ({
        labels: { thread },
        value: ms / 1000,
      })),
  },
  {
    name: 'dqlited_event_loop_busy_seconds_total',
    type: 'counter',
    help: 'Time in which the main thread did not wait for events. Its rate is at most 1',
    read: ({ process }) => [{ value: process.busySeconds }],
  },
  {
    name: 'dqlited_page_memory_bytes',
    type: 'gauge',
    help: 'Pages of databases that are in memory, with the versions that somebody still reads: see --memory',
    read: ({ pageBytes }) => [{ value: pageBytes }],
  },
  {
    name: 'dqlited_heap_memory_bytes',
    type: 'gauge',
    help: 'Memory of the JavaScript objects on the main thread',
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
    help: 'Processor time of all threads',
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
    help: 'When the process has started, in seconds since 1970',
    read: ({ process }) => [{ value: process.startedAtSeconds }],
  },
];
