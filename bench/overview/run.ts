import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { cpus, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { printDocuments, replaced } from '../../scripts/docs.ts';
import { TestAuthority } from '../../test/support/certificates.ts';
import { type Contestant, dqliteServers } from '../contestant.ts';
import { etcd } from '../etcd.ts';
import { cKind, type OurOptions, ourKind } from '../kinds.ts';
import { buildGo, buildLoad } from '../load.ts';
import { postgres } from '../postgres.ts';
import { rqlite } from '../rqlite.ts';
import { surroundingsFor } from '../surroundings.ts';
import { number } from '../table.ts';
import { importFile, sqliteFile } from './import.ts';
import { askAll, type Entrant } from './measure.ts';
import { type Answer, overviewOf, type Results } from './page.ts';
import { pictureOf } from './picture.ts';
import { questions, workloadsOf } from './questions.ts';

export interface OverviewOptions {
  readonly rounds: number;
  readonly seconds: number;
  readonly warmUpSeconds: number;
  /** The names of the measurements to run. */
  readonly rows: readonly string[];
  readonly megabytes: number;
  readonly json: string;
  readonly report?: readonly string[];
}

const root = join(import.meta.dirname, '../..');
const results = join(root, 'bench/results');

/**
 * Compares dqlited with every other server that can run on this machine, and updates the overview
 * in docs/reference/benchmarks.md and its chart.
 */
export async function measureOverview(options: OverviewOptions): Promise<void> {
  const all = options.report === undefined ? await measure(options) : merge(options.report);
  writeFileSync(options.json, JSON.stringify(all, null, 1));
  const part = {
    file: 'docs/reference/benchmarks.md',
    marker: 'overview',
    print: () => overviewOf(all),
  };
  const page = join(root, part.file);
  writeFileSync(page, replaced(readFileSync(page, 'utf8'), part));
  // Regenerate the other documents too, because the README repeats some of the overview's figures.
  printDocuments(false);
  writeFileSync(join(root, 'docs/pictures/benchmarks.svg'), pictureOf(all));
  process.stdout.write(
    'docs/reference/benchmarks.md and docs/pictures/benchmarks.svg were updated.\n',
  );
}

async function measure(options: OverviewOptions): Promise<Results> {
  const { megabytes, rounds, rows, seconds, warmUpSeconds } = options;
  const names = questions.map(({ name }) => name);
  const unknown = rows.find((row) => !names.includes(row));
  if (unknown !== undefined) throw new Error(`no row ${unknown}: ${names.join(', ')}`);
  mkdirSync(results, { recursive: true });
  const folder = mkdtempSync(join(tmpdir(), 'dqlited-overview-'));
  const surroundings = await surroundingsFor({ syncDelayMs: 0, networkDelayMs: 0 }, results);
  const answers: Answer[] = [];
  try {
    const entrants = await allEntrants(folder, rows);
    const file = sqliteFile(folder, megabytes);
    for (let round = 0; round < rounds; round++) {
      // Reverse the order in every other round, so that drift in the machine's speed affects all
      // servers equally.
      for (const entrant of round % 2 === 0 ? entrants : entrants.toReversed()) {
        const onAnswer = (question: string, figure: number): void => {
          answers.push({ round, server: entrant.name, question, figure });
          const unit = questions.find(({ name }) => name === question)?.unit;
          process.stdout.write(`${entrant.name}, ${question}: ${number(figure)} ${unit}\n`);
        };
        await askAll(entrant, { surroundings, rows, seconds, warmUpSeconds, file, onAnswer });
      }
    }
    const machine = `${cpus().length} CPUs (${cpus()[0]?.model})`;
    const doors = entrants.filter((one) => one.isOurs && one.hasOnlyLoads).map(({ name }) => name);
    const servers = entrants.map(({ name }) => name).filter((name) => !doors.includes(name));
    return { date: new Date().toISOString(), machine, seconds, servers, doors, answers };
  } finally {
    await surroundings.close();
    rmSync(folder, { recursive: true, force: true });
  }
}

/**
 * Returns the systems to measure: dqlited in each of its configurations, and every other server
 * that can run on this machine and supports the measurements named in `rows`. Prints the reason for
 * each server that is skipped.
 */
async function allEntrants(folder: string, rows: readonly string[]): Promise<Entrant[]> {
  buildLoad();
  const httpLoad = join(root, 'bench/bin/load-http');
  buildGo(httpLoad, ['-tags', 'http', '.']);
  const authority = await TestAuthority.create(folder);
  const certificates = dirname((await authority.issue('server', true)).files.cert);
  const cDqlite = (): Contestant => {
    const kind = cKind();
    return dqliteServers(kind.name.replace('C', 'C dqlite'), kind);
  };
  const makers = [
    { title: 'PostgreSQL', make: postgres, workloads: workloadsOf.postgres, hasOnlyLoads: true },
    { title: 'C dqlite', make: cDqlite, workloads: workloadsOf.sql },
    { title: 'rqlite', make: rqlite, workloads: workloadsOf.keys },
    { title: 'etcd', make: etcd, workloads: workloadsOf.keys },
  ];
  const isAsked = ({ hasOnlyLoads, workloads }: Omit<Entrant, keyof Contestant>): boolean =>
    rows.some((row) =>
      row.includes('@') ? workloads.some((name) => row.startsWith(`${name}@`)) : !hasOnlyLoads,
    );
  const others = makers.filter(isAsked).flatMap(({ make, title, ...abilities }): Entrant[] => {
    try {
      return [{ ...make(), ...abilities }];
    } catch (error) {
      process.stdout.write(`skipped ${title}: ${(error as Error).message}\n`);
      return [];
    }
  });
  const ours = (way: string, options: OurOptions): Entrant => ({
    ...dqliteServers(`dqlited ${way}`, ourKind(options)),
    isOurs: true,
    workloads: workloadsOf.dqlited,
  });
  const door = { hasOnlyLoads: true, workloads: workloadsOf.keys };
  return [
    { ...ours('with TLS', { certificates }), importFile },
    ...others,
    { ...ours('without TLS', {}), ...door },
    { ...ours('over HTTP', {}), ...door, load: httpLoad },
  ].filter(isAsked);
}

/** Merges several runs, renumbering their rounds to keep them distinct. */
function merge(files: readonly string[]): Results {
  const runs = files.map((file) => JSON.parse(readFileSync(file, 'utf8')) as Results);
  const [first] = runs;
  if (first === undefined) throw new Error('--report needs files');
  let offset = 0;
  const answers = runs.flatMap((run) => {
    const numbered = run.answers.map((answer) => ({ ...answer, round: answer.round + offset }));
    offset = Math.max(...numbered.map(({ round }) => round)) + 1;
    return numbered;
  });
  const servers = [...new Set(runs.flatMap((run) => run.servers))];
  const doors = [...new Set(runs.flatMap((run) => run.doors))];
  return { ...first, servers, doors, answers };
}
