/** The vertical extent of a chart. */
export interface Scale {
  readonly top: number;
  /** The largest value and its position, if it lies above `top`. */
  readonly peak?: { readonly value: number; readonly at: number };
}

/** At most this share of the moments are outliers. Anything more frequent is the chart's subject. */
const outlierShare = 0.03;
/** An outlier exceeds all ordinary values by at least this factor. */
const outlierFactor = 3;

/** Chooses the scale for lines whose values at the same position belong to the same moment. */
export function scaleOf(
  lines: readonly (readonly (number | undefined)[])[],
  clipsOutliers: boolean,
): Scale {
  const highest = (lines[0] ?? []).map((_, at) => Math.max(...lines.map((line) => line[at] ?? 0)));
  const sorted = highest.filter((value) => value > 0).sort((a, b) => b - a);
  const [value = 0] = sorted;
  const ordinary = sorted[Math.ceil(sorted.length * outlierShare)] ?? value;
  const limit = clipsOutliers ? outlierFactor * ordinary : value;
  const top = Math.max(1.1 * (sorted.find((one) => one <= limit) ?? 0), 1);
  return value > top ? { top, peak: { value, at: highest.indexOf(value) } } : { top };
}
