import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import type { Command } from 'commander';
import { createProgram } from '../../../src/cli/program.ts';
import { until } from '../../support/until.ts';
import { type Probe, probesOf, reasons, type Target, type Traits } from './probe.ts';
import type { Site } from './site.ts';
import { selectContents } from './sql.ts';

interface Entry extends Traits {
  /** Returns the arguments. Whatever the command writes to `file` is part of its answer. */
  readonly args?: (target: Target, file: string) => string[];
  /** Matches enough output of a command that never ends. */
  readonly enough?: RegExp;
  /** Its exit code is an answer, and does not mean that it has failed. */
  readonly givesVerdict?: boolean;
  readonly ask?: Probe['ask'];
}

const asOwner = (args: Entry['args'], shows?: Entry['shows']): Entry => ({
  args,
  shows,
  askers: ['owner'],
});
const onServer = (...more: string[]) => ({
  args: ({ node }: Target) => ['--servers', node.address, ...more],
});
const plain: Entry = {};
const needsStoppedServer = 'it is for the owner of a stopped server, who can read all of its files';

const commands: Record<string, Entry | string> = {
  sql: asOwner(({ name }) => [name, selectContents, '.dump'], 'row'),
  explain: asOwner(({ name }) => [name, selectContents], 'name'),
  dump: asOwner(({ name, node }, file) => [name, file, '--from', node.address], 'row'),
  // Unlike `.dump`, `.backup` copies the free pages too.
  run: asOwner(
    ({ name }, file) => [
      '--map',
      `${file}.db=${name}`,
      '--',
      'sqlite3',
      `${file}.db`,
      `.backup ${file}`,
    ],
    'row',
  ),
  migrate: asOwner(({ name }, file) => [
    name,
    migrationsIn(`${file}.d`),
    '--dry-run',
    '--baseline',
    '1.sql',
  ]),
  watch: { ...asOwner(({ name }) => [name, '--initial', 'all'], 'row'), enough: /"cursor".*\n/ },
  follow: {
    ask: followedFiles,
    askers: ['owner'],
    shows: 'row',
    isCostly: false,
    isEventual: true,
  },
  restore: asOwner(({ name }, file) => ['--database', name, file], 'row'),
  history: {
    ...asOwner(({ name }) => [name, '--json'], 'name'),
    allowance: 'everything of this name',
  },
  'database get': asOwner(({ name }) => [name]),
  'database list': plain,
  'database usage': plain,
  statements: { ...onServer('--limit', '1000', '--json'), shows: 'name' },
  sessions: {
    args: ({ site }) => ['--servers', site.cluster.addresses.join(), '--all', '--json'],
    shows: 'literal',
  },
  status: onServer('--json'),
  health: { ...onServer('--json'), givesVerdict: true },
  top: onServer(),
  settings: onServer(),
  'cluster upgrade-check': { ...onServer(), givesVerdict: true },
  'cluster list': plain,
  'cluster leader': plain,
  'cluster describe': plain,
  'backup list': plain,
  'backup snapshot': plain,
  'backup verify': plain,
  'check backup': plain,

  import: reasons.isStep,
  undo: reasons.isStep,
  'database create': reasons.isStep,
  'database drop': reasons.isStep,
  'database copy': reasons.isStep,
  'database rename': reasons.isStep,
  'database vacuum': reasons.isStep,
  'database set': reasons.isStep,
  'backup erase': reasons.isStep,
  'cluster compact': reasons.removesEvidence,
  'database release': reasons.removesEvidence,
  'access revoke': reasons.removesEvidence,
  kill: reasons.removesEvidence,
  start: 'it runs the servers that all probes ask',
  doctor: needsStoppedServer,
  recover: needsStoppedServer,
  convert: needsStoppedServer,
  'cluster add': reasons.changesCluster,
  'cluster assign': reasons.changesCluster,
  'cluster invite': reasons.changesCluster,
  'cluster remove': reasons.changesCluster,
  'cluster transfer': reasons.changesCluster,
  'cluster weight': reasons.changesCluster,
  'access key': reasons.isLocal,
  'access password': reasons.isLocal,
  'access token': reasons.isLocal,
  'cert init': reasons.isLocal,
  'cert issue': reasons.isLocal,
  'cert renew': reasons.isLocal,
  'cert rotate': reasons.isLocal,
  'cert show': reasons.isLocal,
  'check disk': reasons.isLocal,
  completion: reasons.isLocal,
  demo: reasons.isLocal,
};

function migrationsIn(directory: string): string {
  mkdirSync(directory);
  writeFileSync(join(directory, '1.sql'), 'SELECT 1');
  return directory;
}

function contentOf(path: string): string {
  return existsSync(path) ? readFileSync(path, 'latin1') : '';
}

function followedPath(site: Site, name: string): string {
  return join(site.cluster.base, `${name}.followed`);
}

/** Follows a name through all of its lifetimes. */
export async function startFollowing(site: Site, name: string): Promise<void> {
  const running = site.launch(['follow', name, followedPath(site, name)]);
  await until(
    () => /^ready/m.test(running.output),
    () => `${name} is followed: ${running.output}`,
  );
}

/** Returns the raw bytes of a followed file and its WAL, once they are current. */
async function followedFiles({ name, site }: Target): Promise<string> {
  const path = followedPath(site, name);
  const askedAt = Date.now();
  await until(
    () => Date.parse(JSON.parse(contentOf(`${path}-position`)).currentAt) >= askedAt,
    () => `${path} is current`,
  );
  // In this order, a checkpoint between the two reads hides no page.
  return contentOf(`${path}-wal`) + contentOf(path);
}

async function outputOf(
  command: string,
  { args, enough, givesVerdict }: Entry,
  target: Target,
): Promise<string> {
  const { credential, node, site } = target;
  const file = site.newPath();
  const line = [...command.split(' '), ...(args?.(target, file) ?? [])];
  const running = site.launch(line, credential, [node.address]);
  let isEnough = false;
  running.child.stdout?.on('data', () => {
    isEnough ||= enough?.test(running.output) === true && running.child.kill();
  });
  if ((await running.code) !== 0 && !isEnough && !givesVerdict) throw new Error(running.output);
  return running.output + contentOf(file);
}

function leavesOf(command: Command): string[] {
  return command.commands.flatMap((one) =>
    one.commands.length === 0 ? [one.name()] : leavesOf(one).map((rest) => `${one.name()} ${rest}`),
  );
}

const stream = new PassThrough();
const program = await createProgram({ in: stream, out: stream, err: stream, environment: {} }, '');

/** Returns a probe for each command. No generic probe can tell whether a command is safe to run. */
export function commandProbes(): Probe[] {
  const probeOf = (command: string, entry: Entry): Probe => ({
    name: `dqlited ${command}`,
    askers: ['admin'],
    isCostly: true,
    ask: (target) => outputOf(command, entry, target),
    ...entry,
  });
  return probesOf(
    leavesOf(program),
    String,
    commands,
    (command, entry?: Entry) => entry && probeOf(command, entry),
  );
}
