/** Renders a soak test as one HTML page, with a plot for each resource. */
import { linesOf, type Resource, resources, type Sample, type Trend } from './resources.ts';

/** A fault, which every plot marks. */
export interface Mark {
  readonly atMs: number;
  readonly text: string;
}

export interface Report {
  readonly durationMs: number;
  readonly summary: readonly string[];
  readonly samples: readonly Sample[];
  readonly marks: readonly Mark[];
  readonly trends: readonly Trend[];
}

const width = 560;
const height = 210;
const margin = { left: 48, right: 16, top: 10, bottom: 26 };
/** Colors that people with a color vision deficiency can tell apart. */
const colors = ['#0072b2', '#e69f00', '#009e73', '#cc79a7', '#56b4e9'];

export function pageOf(report: Report): string {
  const faults = report.marks.map(({ atMs, text }) => `${minutes(atMs)} min: ${text}`);
  return `<!doctype html>
<meta charset="utf-8">
<title>Soak test</title>
<style>
  body { font: 14px sans-serif; margin: 24px; color: #222; background: #fff }
  main { display: flex; flex-wrap: wrap; gap: 8px 24px }
  section { width: ${width}px }
  h2 { font-size: 15px; margin: 12px 0 4px }
  h2 span { font-weight: normal; color: #555 }
  text { font-size: 11px; fill: #555 }
  .legend { margin: 0 0 0 ${margin.left}px; font-size: 12px; line-height: 1.5 }
</style>
<h1>Soak test</h1>
<p>${report.summary.map(escaped).join('<br>')}</p>
<p>Dashed lines mark the faults. The shaded second half is judged for growth.</p>
<main>${Object.keys(resources)
    .map((resource) => sectionOf(resource, report))
    .join('\n')}</main>
<h2>Faults</h2>
<p>${faults.map(escaped).join('<br>')}</p>
`;
}

/** Describes a trend, as in `212 to 215, at most 235`. */
export function describeTrend({ before, after, limit, grows }: Trend): string {
  const levels = `${rounded(before)} to ${rounded(after)}`;
  return `${levels}, ${grows ? 'which is above' : 'at most'} ${rounded(limit)}`;
}

function sectionOf(resource: Resource, { durationMs, samples, marks, trends }: Report): string {
  const own = samples.filter((sample) => sample.resource === resource);
  const max = own.reduce((found, { value }) => Math.max(found, value), 1);
  // A failover takes a thousand times as long as a call, so latency needs a logarithmic axis.
  const isLogarithmic = resource === 'p99';
  const ticks = isLogarithmic
    ? Array.from({ length: Math.ceil(Math.log10(max + 1)) + 1 }, (_, power) => 10 ** power)
    : ticksTo(max);
  const scale = (value: number) => (isLogarithmic ? Math.log10(Math.max(value, 1)) : value);
  const [bottom, right] = [height - margin.bottom, width - margin.right];
  const x = (atMs: number) => margin.left + Math.min(atMs / durationMs, 1) * (right - margin.left);
  const y = (value: number) =>
    bottom - (scale(value) / scale(ticks.at(-1))) * (bottom - margin.top);
  const middle = x(durationMs / 2);
  const lines = linesOf(samples, resource);

  const shapes = [
    `<rect x="${middle}" y="${margin.top}" width="${right - middle}" height="${bottom - margin.top}" fill="#f4f4f4"/>`,
    ...ticks.map(
      (tick) =>
        `<path d="M${margin.left} ${y(tick)}H${right}" stroke="#ddd"/>` +
        `<text x="${margin.left - 6}" y="${y(tick) + 4}" text-anchor="end">${rounded(tick)}</text>`,
    ),
    ...ticksTo(durationMs / 60_000)
      .filter((tick) => tick * 60_000 <= durationMs)
      .map((tick) => {
        const label = tick === 0 ? '0 min' : rounded(tick);
        return `<text x="${x(tick * 60_000)}" y="${height - 10}" text-anchor="middle">${label}</text>`;
      }),
    ...marks.map(
      ({ atMs, text }) =>
        `<path d="M${x(atMs)} ${margin.top}V${bottom}" stroke="#aaa" stroke-dasharray="3 3"><title>${escaped(text)}</title></path>`,
    ),
    ...lines.map((line, index) => {
      const points = own
        .filter((sample) => sample.line === line)
        .map(({ atMs, value }) => `${x(atMs).toFixed(1)},${y(value).toFixed(1)}`);
      return `<polyline points="${points.join(' ')}" fill="none" stroke="${colors[index]}" stroke-width="1.5"/>`;
    }),
  ];
  const legend = lines.map((line, index) => {
    const trend = trends.find((one) => one.resource === resource && one.line === line);
    return `<span style="color: ${colors[index]}">■</span> ${line}${trend ? `: ${describeTrend(trend)}` : ''}`;
  });
  return `<section><h2>${resource} <span>(${resources[resource].unit})</span></h2>
<svg width="${width}" height="${height}" role="img" aria-label="${resource} over time">${shapes.join('')}</svg>
<p class="legend">${legend.join('<br>')}</p></section>`;
}

/** Returns round numbers from zero up to the first that is at least `max`. */
function ticksTo(max: number): number[] {
  const power = 10 ** Math.floor(Math.log10(max / 5));
  const step = [1, 2, 5, 10].map((factor) => factor * power).find((one) => 6 * one >= max);
  return Array.from({ length: Math.ceil(max / step) + 1 }, (_, index) => index * step);
}

function rounded(value: number): string {
  return String(Number(value.toFixed(value < 100 ? 1 : 0)));
}

export function minutes(ms: number): string {
  return (ms / 60_000).toFixed(1);
}

function escaped(text: string): string {
  return text.replace(/[&<>]/g, (character) => `&#${character.charCodeAt(0)};`);
}
