import { execFile, execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { cpus, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { printDocuments, replaced } from '../../scripts/docs.ts';
import { TestAuthority } from '../../test/support/certificates.ts';
import { program } from '../../test/support/daemon.ts';
import { dqliteServers, type RunningCluster } from '../contestant.ts';
import { etcd } from '../etcd.ts';
import { cKind, ourKind } from '../kinds.ts';
import { buildGo, buildLoad } from '../load.ts';
import { rqlite } from '../rqlite.ts';
import { surroundingsFor } from '../surroundings.ts';
import { number } from '../table.ts';
import { askAll, type Entrant } from './measure.ts';
import { type Answer, overviewOf, type Results } from './page.ts';
import { pictureOf } from './picture.ts';
import { questions } from './questions.ts';

export interface OverviewOptions {
  readonly rounds: number;
  readonly seconds: number;
  readonly megabytes: number;
  readonly json: string;
  readonly report?: readonly string[];
}

const root = join(import.meta.dirname, '../..');
const results = join(root, 'bench/results');

/** Measures dqlited beside all other servers that can run here, and writes the overview in docs/benchmarks.md and its picture. */
export async function measureOverview(options: OverviewOptions): Promise<void> {
  const all = options.report === undefined ? await measure(options) : merge(options.report);
  writeFileSync(options.json, JSON.stringify(all, null, 1));
  const part = { file: 'docs/benchmarks.md', marker: 'overview', print: () => overviewOf(all) };
  const page = join(root, part.file);
  writeFileSync(page, replaced(readFileSync(page, 'utf8'), part));
  // The README repeats some of the figures.
  printDocuments(false);
  writeFileSync(join(root, 'docs/pictures/benchmarks.svg'), pictureOf(all));
  process.stdout.write('docs/benchmarks.md and docs/pictures/benchmarks.svg are new.\n');
}

async function measure({ megabytes, rounds, seconds }: OverviewOptions): Promise<Results> {
  mkdirSync(results, { recursive: true });
  const folder = mkdtempSync(join(tmpdir(), 'dqlited-overview-'));
  const surroundings = await surroundingsFor({ syncDelayMs: 0, networkDelayMs: 0 }, results);
  const answers: Answer[] = [];
  try {
    const entrants = await allEntrants(folder);
    const file = sqliteFile(folder, megabytes);
    for (let round = 0; round < rounds; round++) {
      // Slow changes of the machine affect all alike.
      for (const entrant of round % 2 === 0 ? entrants : entrants.toReversed()) {
        const onAnswer = (question: string, figure: number): void => {
          answers.push({ round, server: entrant.name, question, figure });
          const unit = questions.find(({ name }) => name === question)?.unit;
          process.stdout.write(`${entrant.name}, ${question}: ${number(figure)} ${unit}\n`);
        };
        await askAll(entrant, { surroundings, seconds, file, onAnswer });
      }
    }
    const machine = `${cpus().length} processors (${cpus()[0]?.model})`;
    const namesOf = (areDoors: boolean): string[] =>
      entrants.filter(({ isDoor }) => isDoor === areDoors).map(({ name }) => name);
    const [servers, doors] = [namesOf(false), namesOf(true)];
    return { date: new Date().toISOString(), machine, seconds, servers, doors, answers };
  } finally {
    await surroundings.close();
    rmSync(folder, { recursive: true, force: true });
  }
}

/** dqlited, the other ways into it, and all other servers that can run here. Prints why another one cannot. */
async function allEntrants(folder: string): Promise<Entrant[]> {
  buildLoad();
  const httpLoad = join(root, 'bench/bin/load-http');
  buildGo(httpLoad, ['-tags', 'http', '.']);
  const authority = await TestAuthority.create(folder);
  const certificates = dirname((await authority.issue('server', true)).files.cert);
  const plain = ourKind({});
  const makers = {
    'C dqlite': () => {
      const kind = cKind();
      return { ...dqliteServers(kind.name.replace('C', 'C dqlite'), kind), isSql: true };
    },
    rqlite: () => ({ ...rqlite(), isSql: false }),
    etcd: () => ({ ...etcd(), isSql: false }),
  };
  const others = Object.entries(makers).flatMap(([name, make]): Entrant[] => {
    try {
      return [{ ...make(), isDoor: false }];
    } catch (error) {
      process.stdout.write(`skipped ${name}: ${(error as Error).message}\n`);
      return [];
    }
  });
  return [
    { ...dqliteServers('dqlited', plain), importFile, isSql: true, isDoor: false },
    ...others,
    { ...dqliteServers('dqlited by TLS', ourKind({ certificates })), isSql: true, isDoor: true },
    { ...dqliteServers('dqlited by HTTP', plain), load: httpLoad, isSql: false, isDoor: true },
  ];
}

async function importFile(cluster: RunningCluster, file: string): Promise<void> {
  const args = ['import', '--servers', cluster.addresses.join(), 'imported', file];
  await promisify(execFile)(program, args);
}

/** Rows of some hundred bytes, and an index. */
function sqliteFile(folder: string, megabytes: number): string {
  const file = join(folder, 'file.db');
  const fill = `PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF;
    CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT, body TEXT);
    INSERT INTO t (name, body) WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${megabytes * 1500})
      SELECT 'name ' || (i * 7919 % 1000003), hex(randomblob(300)) FROM n;
    CREATE INDEX by_name ON t (name);`;
  execFileSync('sqlite3', [file, fill]);
  return file;
}

/** Joins several runs. Their rounds get new numbers, so that no two have the same. */
function merge(files: readonly string[]): Results {
  const parts = files.map((file) => JSON.parse(readFileSync(file, 'utf8')) as Results);
  const [first] = parts;
  if (first === undefined) throw new Error('--report needs files');
  let offset = 0;
  const answers = parts.flatMap((part) => {
    const numbered = part.answers.map((answer) => ({ ...answer, round: answer.round + offset }));
    offset = Math.max(...numbered.map(({ round }) => round)) + 1;
    return numbered;
  });
  return { ...first, answers };
}
