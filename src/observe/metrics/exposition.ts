import type { HistogramCounts } from '../../base/histogram.ts';

/** The labels of one sample. Prometheus accepts any string as a label value. */
export type Labels = { readonly [name: string]: string | number | bigint };

/** One sample of a metric, which becomes one line of output. */
export interface Value {
  readonly labels?: Labels;
  readonly value: number;
  /** The name suffix for histograms and summaries, such as `_sum`. */
  readonly suffix?: string;
}

/** A metric with its current values. */
export interface MetricValues {
  readonly name: string;
  readonly type: 'counter' | 'gauge' | 'histogram' | 'summary';
  readonly help: string;
  readonly values: readonly Value[];
}

/** Renders metrics in the Prometheus text format. Metrics without values are omitted. */
export function exposition(metrics: readonly MetricValues[]): string {
  return metrics
    .filter(({ values }) => values.length > 0)
    .map(({ name, type, help, values }) => {
      const lines = values.map(
        ({ labels = {}, value, suffix = '' }) => `${name}${suffix}${labelText(labels)} ${value}\n`,
      );
      return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${lines.join('')}`;
    })
    .join('');
}

/** Converts a histogram in milliseconds to cumulative buckets in seconds. */
export function histogramValues(
  { limitsMs, counts, sumMs }: HistogramCounts,
  labels: Labels = {},
): Value[] {
  let total = 0;
  const buckets = limitsMs.map((limitMs, bucket) => {
    total += counts[bucket] ?? 0;
    const le = limitMs === Number.POSITIVE_INFINITY ? '+Inf' : String(limitMs / 1000);
    return { suffix: '_bucket', labels: { ...labels, le }, value: total };
  });
  return [
    ...buckets,
    { suffix: '_sum', labels, value: sumMs / 1000 },
    { suffix: '_count', labels, value: total },
  ];
}

function labelText(labels: Labels): string {
  const pairs = Object.entries(labels).map(
    ([name, value]) => `${name}="${escaped(String(value))}"`,
  );
  return pairs.length === 0 ? '' : `{${pairs.join(',')}}`;
}

function escaped(text: string): string {
  return text.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n');
}
