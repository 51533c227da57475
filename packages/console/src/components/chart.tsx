import { useEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';

/** One line of a chart. */
export interface Line {
  readonly label: string;
  /** The name of a custom property in the style sheet. */
  readonly colour: string;
  readonly dashed?: boolean;
  readonly values: readonly (number | undefined)[];
}

interface ChartProps {
  readonly title: string;
  /** Seconds since 1970. */
  readonly times: readonly number[];
  readonly lines: readonly Line[];
  /** Prints a value for the axis and for the legend. */
  readonly print: (value: number) => string;
}

const HEIGHT_PX = 190;
/** The chart shows at least this much time, so that the first seconds do not fill it. */
const SHOWN_SECONDS = 60;

/** Values over the last minutes. */
export function Chart({ lines, print, times, title }: ChartProps) {
  const place = useRef<HTMLDivElement>(null);
  const chart = useRef<uPlot | undefined>(undefined);
  const scheme = matchMedia('(prefers-color-scheme: dark)').matches;
  // The colours are read once, so a change of the scheme makes another chart.
  useEffect(() => {
    const element = place.current;
    if (element === null) return;
    const made = new uPlot(optionsOf(lines, print, element), [[]], element);
    chart.current = made;
    const resize = new ResizeObserver(() =>
      made.setSize({ width: element.clientWidth, height: HEIGHT_PX }),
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
        <h2>{title}</h2>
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
      <div ref={place} class="plot" />
    </figure>
  );
}

function optionsOf(
  lines: readonly Line[],
  print: (value: number) => string,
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
    height: HEIGHT_PX,
    legend: { show: false },
    padding: [8, 22, 0, 0],
    cursor: { y: false, points: { size: 6 }, drag: { x: false, y: false } },
    scales: {
      x: { range: (_, min, max) => [Math.min(min, max - SHOWN_SECONDS), max] },
      y: { range: (_, __, max) => [0, Math.max(max * 1.1, 1)] },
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

/** With seconds only where the axis needs them. */
function clockOf(seconds: number, all: readonly number[]): string {
  const text = new Date(seconds * 1000).toLocaleTimeString([], { hour12: false });
  return all.every((at) => at % 60 === 0) ? text.slice(0, 5) : text;
}
