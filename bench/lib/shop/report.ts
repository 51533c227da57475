import { spreadOf } from '../comparison/report.ts';
import { number, table } from '../comparison/table.ts';
import type { Figures, Sample } from './measure.ts';

const titles: Readonly<Record<keyof Figures, string>> = {
  perSecond: 'operations per second',
  p99Ms: 'p99, ms',
  logBytes: 'log, bytes',
  networkBytes: 'network, bytes',
  diskBytes: 'writes per server process, bytes',
  deviceBytes: 'device writes per server, bytes',
  archivedLogBytes: 'archived log, bytes',
  archiveBytes: 'archive with snapshots, bytes',
  peakRatio: 'peak directory / data',
  snapshots: 'snapshots or checkpoints',
};

/**
 * Formats each system's medians, followed by the first system's figures divided by each other's.
 * Those ratios are taken round by round.
 */
export function shopTable(samples: readonly Sample[]): string {
  const systems = [...new Set(samples.map(({ system }) => system))];
  const [ours, ...others] = systems;
  const rows = [...new Set(samples.map(({ cell }) => cell))].flatMap((cell) =>
    Object.entries(titles).flatMap(([figure, title]) => {
      const rounds = systems.map((system) =>
        samples
          .filter((sample) => sample.system === system && sample.cell === cell)
          .flatMap((sample) => sample[figure as keyof Figures] ?? []),
      );
      if (rounds.flat().length === 0) return [];
      const [own = [], ...theirs] = rounds;
      const medians = rounds.map((figures) => number(spreadOf(figures).median));
      const ratios = theirs.map((figures) =>
        figure === 'snapshots' ? '' : pairedRatio(own, figures),
      );
      return [[cell, title, ...medians, ...ratios]];
    }),
  );
  const head = ['', '', ...systems, ...others.map((name) => `${ours} / ${name}`)];
  return table([head, ...rows]);
}

/** Returns a line for each error that the clients met. */
export function errorsOf(samples: readonly Sample[]): string {
  const lines = samples.flatMap(({ cell, errors, system }) =>
    Object.entries(errors).map(([text, count]) => `${system}, ${cell}: ${count} times ${text}\n`),
  );
  return lines.join('');
}

/** Formats the median and the range of the ratios of paired rounds. */
export function pairedRatio(above: readonly number[], below: readonly number[]): string {
  if (above.length === 0 || above.length !== below.length) return '';
  return medianAndRange(above.map((one, round) => one / (below[round] ?? 0)));
}

export function medianAndRange(values: readonly number[]): string {
  const { max, median, min } = spreadOf(values);
  return values.length === 1 ? number(median) : `${number(median)} (${number(min)}-${number(max)})`;
}
