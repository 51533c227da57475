import { useEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';
import { clock } from '../format.ts';
import { scaleOf } from '../outliers.ts';

/** One data series in a chart. */
export interface Line {
  readonly label: string;
  /** The name of the CSS custom property that holds the line's colour. */
  readonly colour: string;
  readonly dashed?: boolean;
  readonly values: readonly (number | undefined)[];
}

interface ChartProps {
  readonly title: string;
  /** Unix timestamps, in seconds. */
  readonly times: readonly number[];
  readonly lines: readonly Line[];
  /** Formats a value for the axis and the legend. */
  readonly print: (value: number) => string;
  /** Whether a rare spike runs off the top of the chart, instead of flattening the rest. */
  readonly clipsOutliers?: boolean;
}

const heightPx = 190;
/**
 * The minimum time span of the x-axis, so that the first few samples are not stretched across the
 * chart.
 */
const shownSeconds = 60;

/** A time-series chart of the last few minutes. */
export function Chart({ clipsOutliers = false, lines, print, times, title }: ChartProps) {
  const { peak, top } = scaleOf(
    lines.map(({ values }) => values),
    clipsOutliers,
  );
  const axisTop = useRef(top);
  axisTop.current = top;
  const container = useRef<HTMLDivElement>(null);
  const chart = useRef<uPlot | undefined>(undefined);
  const scheme = matchMedia('(prefers-color-scheme: dark)').matches;
  // The colours are read only once, so recreate the chart when the colour scheme changes.
  useEffect(() => {
    const element = container.current;
    if (element === null) return;
    const made = new uPlot(
      optionsOf(lines, print, () => axisTop.current, element),
      [[]],
      element,
    );
    chart.current = made;
    const resize = new ResizeObserver(() =>
      made.setSize({ width: element.clientWidth, height: heightPx }),
    );
    resize.observe(element);
    return () => {
      resize.disconnect();
      made.destroy();
    };
  }, [scheme]);
  useEffect(() => {
    const values = lines.map((line) => line.values.map((value) => value ?? null));
    chart.current?.setData([[...times], ...values]);
  });
  return (
    <figure class="chart">
      <figcaption>
        <h2>
          {title}
          {peak && (
            <small>
              off the scale: {print(peak.value)} at {clock((times[peak.at] ?? 0) * 1000)}
            </small>
          )}
        </h2>
        <ul class="legend">
          {lines.map(({ colour, dashed, label, values }) => {
            const last = values.at(-1);
            return (
              <li key={label}>
                <span class={`key ${colour} ${dashed ? 'dashed' : ''}`} />
                {label} <b>{last === undefined ? '–' : print(last)}</b>
              </li>
            );
          })}
        </ul>
      </figcaption>
      <div ref={container} class="plot" />
    </figure>
  );
}

function optionsOf(
  lines: readonly Line[],
  print: (value: number) => string,
  top: () => number,
  element: HTMLElement,
): uPlot.Options {
  const style = getComputedStyle(element);
  const colourOf = (name: string): string => style.getPropertyValue(`--${name}`).trim();
  const axis = {
    stroke: colourOf('muted'),
    font: '11px system-ui, sans-serif',
    grid: { stroke: colourOf('line'), width: 1 },
    ticks: { show: false },
  };
  return {
    width: element.clientWidth,
    height: heightPx,
    legend: { show: false },
    padding: [8, 22, 0, 0],
    cursor: { y: false, points: { size: 6 }, drag: { x: false, y: false } },
    scales: {
      x: { range: (_, min, max) => [Math.min(min, max - shownSeconds), max] },
      y: { range: () => [0, top()] },
    },
    axes: [
      {
        ...axis,
        grid: { show: false },
        size: 24,
        space: 70,
        values: (_, splits) => splits.map((at) => clockOf(at, splits)),
      },
      { ...axis, size: 56, space: 36, values: (_, splits) => splits.map(print) },
    ],
    series: [
      {},
      ...lines.map(({ colour, dashed, label }) => ({
        label,
        stroke: colourOf(colour),
        width: 2,
        ...(dashed ? { dash: [4, 4] } : { fill: `${colourOf(colour)}18` }),
        points: { show: false },
      })),
    ],
  };
}

/** Formats a tick on the time axis. Seconds are omitted if all ticks fall on whole minutes. */
function clockOf(seconds: number, all: readonly number[]): string {
  const text = new Date(seconds * 1000).toLocaleTimeString([], { hour12: false });
  return all.every((at) => at % 60 === 0) ? text.slice(0, 5) : text;
}
