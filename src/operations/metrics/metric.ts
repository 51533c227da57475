import type { MetricValues, Value } from './exposition.ts';
import type { Sample } from './sample.ts';

/** One metric. Its row is printed into docs/monitoring.md. */
export interface Metric extends Omit<MetricValues, 'values'> {
  readonly read: (sample: Sample) => readonly Value[];
}
