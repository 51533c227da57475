import type { MetricValues, Value } from './exposition.ts';
import type { Sample } from './sample.ts';

/** The definition of one metric. The table in docs/reference/metrics.md is generated from these. */
export interface Metric extends Omit<MetricValues, 'values'> {
  readonly read: (sample: Sample) => readonly Value[];
}
