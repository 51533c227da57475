// Plan: long

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { connect } from '../../../src/client/index.ts';
import { readCluster, readIdentity } from '../../../src/storage/directory/app-files.ts';
import { Cluster } from '../../../src/wire/queries/cluster.ts';
import { errorLines, temporaryDirectory } from '../../support/daemon.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { sampleOf } from '../../support/settings.ts';
import { untilAcknowledged } from '../../support/unknown-outcome.ts';
import { disagreements } from './images.ts';
import { startOn } from './start-on.ts';

// These tests start many processes, which is slow on a busy machine.
t.setTimeout(600_000);

const fixtures = join(import.meta.dirname, '../../fixtures/samples');

/** Data directories that C servers wrote, and their contents. */
interface Sample {
  readonly archive: string;
  /** The directory and the port of each server. The first server has id 1. */
  readonly servers: readonly (readonly [directory: string, port: number])[];
  /**
   * Whether the directory lacks its server's identity, so that `--id` and `--address` are required.
   */
  readonly isAnonymous?: boolean;
  readonly content: readonly (readonly [database: string, query: string, rows: unknown])[];
  /** Databases that must not exist. */
  readonly absent?: readonly string[];
}

function rowsOf(name: string): unknown {
  return JSON.parse(readFileSync(join(fixtures, name), 'utf8'));
}

function threeServers(basePort: number): Sample['servers'] {
  return [1, 2, 3].map((id) => [`n${id}`, basePort + id] as const);
}

const allOfTest = 'SELECT id, v, length(b) FROM t ORDER BY id';
const second = [
  'second',
  'SELECT x FROM s ORDER BY x',
  rowsOf('rows_second_at_crash.json'),
] as const;
const atCrash = [['test', allOfTest, rowsOf('rows_test_at_crash.json')] as const, second];
const atClean = [['test', allOfTest, rowsOf('rows_test_at_clean.json')] as const, second];

/** The samples that test/fixtures/samples/README.md describes. */
const samples: readonly Sample[] = [
  { archive: 'v111_crash', servers: threeServers(21100), isAnonymous: true, content: atCrash },
  { archive: 'v111_clean', servers: threeServers(21100), isAnonymous: true, content: atClean },
  { archive: 'head_crash', servers: threeServers(21300), isAnonymous: true, content: atCrash },
  { archive: 'head_clean', servers: threeServers(21300), isAnonymous: true, content: atClean },
  {
    archive: 'mixed_HEADleader_crash',
    servers: threeServers(22100),
    isAnonymous: true,
    content: atCrash,
  },
  {
    archive: 'mixed_v111leader_crash',
    servers: threeServers(22300),
    isAnonymous: true,
    content: atCrash,
  },
  {
    archive: 'truncated_log_head_crash',
    servers: threeServers(25100),
    isAnonymous: true,
    content: [
      ['test', 'SELECT x FROM t ORDER BY x', [0, 1, 2, 3, 4, 100, 101, 102, 103].map((x) => [x])],
    ],
    absent: ['lost1', 'lost2'],
  },
  {
    archive: 'v111_defaults_1100rows_crash',
    servers: [['v111_defaults', 26301]],
    content: [
      ['test', "SELECT count(*), sum(id), sum(v = 'v' || id) FROM t", [[1100, 605550, 1100]]],
    ],
  },
  {
    archive: 'head_multipage_vacuum_delete_crash',
    servers: [['head_multi', 26302]],
    content: [
      ['test', 'SELECT count(*), sum(id) FROM t', [[201, 41000]]],
      ['test', 'SELECT b FROM t WHERE id = 1000', [['after vacuum']]],
      ['other', 'SELECT x FROM o', [['hello']]],
    ],
    absent: ['gone'],
  },
  {
    archive: 'snapshot_uncompressed_head_crash',
    servers: [['base_unc', 23006]],
    content: [['test', 'SELECT x FROM t ORDER BY x', Array.from({ length: 40 }, (_, x) => [x])]],
  },
  {
    archive: 'recovered_config_term1',
    servers: [['rec', 21101]],
    isAnonymous: true,
    content: atClean,
  },
];

// Single servers come first, because the last test opens the directories of a whole cluster.
const bySize = samples.toSorted((a, b) => a.servers.length - b.servers.length);
for (const sample of sampleOf('C_SAMPLES', bySize, 2)) {
  const options = { timeout: 60_000 };
  t.test(`the daemon serves the rows of ${sample.archive}`, options, async (t) => {
    const daemons = await startSample(t, sample);
    const servers = sample.servers.map(([, port]) => `127.0.0.1:${port}`);
    for (const [name, query, rows] of sample.content) {
      const database = await connect({ servers, database: name, connections: 1 });
      t.teardown(() => database.close());
      const found = await database.query(query).all();
      t.same(
        found.map((row) => Object.values(row)),
        rows,
        `${name}: ${query}`,
      );
      await untilAcknowledged(() => database.exec('CREATE TABLE IF NOT EXISTS after (v)'));
      const images = disagreements(servers, name, 'SELECT count(*) FROM after', '0');
      t.same(await images, [], `after a write all servers hold the same bytes of ${name}`);
    }
    for (const name of sample.absent ?? []) {
      const database = await connect({ servers, database: name, connections: 1 });
      t.teardown(() => database.close());
      t.same(await database.query('SELECT * FROM sqlite_schema').all(), [], `${name} is empty`);
    }
    for (const daemon of daemons) t.same(errorLines(daemon), []);
  });
}

/** Unpacks an archive and starts a daemon on each directory. */
async function startSample(t: Test, sample: Sample): Promise<ServerProcess[]> {
  const base = await unpack(t, sample.archive);
  return Promise.all(
    sample.servers.map(async ([name, port], i) => {
      const flags = [
        ...['--data-dir', join(base, name)],
        ...(sample.isAnonymous ? ['--id', String(i + 1), '--address', `127.0.0.1:${port}`] : []),
      ];
      return startOn(t, port, flags);
    }),
  );
}

async function unpack(t: Test, archive: string): Promise<string> {
  const directory = join(await temporaryDirectory(t), archive);
  await mkdir(directory);
  execFileSync('tar', ['-xzf', join(fixtures, `${archive}.tar.gz`), '-C', directory]);
  return directory;
}

t.test('the directory of a go-dqlite application needs no flag but --data-dir', async (t) => {
  const base = await unpack(t, 'goapp_dirs');
  const ports = [23901, 23902, 23903, 23904];
  const known = await Promise.all(ports.map((_, i) => readIdentity(join(base, `n${i + 1}`))));
  await Promise.all(
    ports.map((port, i) => startOn(t, port, ['--data-dir', join(base, `n${i + 1}`)])),
  );
  const servers = ports.map((port) => `127.0.0.1:${port}`);
  const { members } = await new Cluster(servers).members(AbortSignal.timeout(20_000));

  t.same(
    members.map(({ id, address }) => ({ id, address })),
    known,
    'the members have the ids and addresses of info.yaml',
  );
  const database = await connect({ servers, database: 'app' });
  t.teardown(() => database.close());
  await untilAcknowledged(() => database.exec('CREATE TABLE IF NOT EXISTS a (v)'));
  t.same(
    (await readCluster(join(base, 'n2')))?.map(({ id, address }) => ({ id, address })),
    known,
    'cluster.yaml still names the members',
  );
});
