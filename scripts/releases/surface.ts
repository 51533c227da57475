/**
 * Lists this checkout's public interface for programs and operators, such as flags and metrics,
 * with one item per line. For backward compatibility, the list of every later release must still
 * contain each of these lines.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import type { Command } from 'commander';
import { errorTable } from '../../src/base/errors.ts';
import { createProgram } from '../../src/cli/program.ts';
import type { Route } from '../../src/frontends/http/route.ts';
import { routeTable, type ServerView } from '../../src/frontends/http/route-table.ts';
import { metrics } from '../../src/observe/metrics/metrics.ts';
import { fileKeyOf, settingNames, variableOf } from '../../src/settings/options.ts';
import { exportLines } from './exports.ts';

const root = join(import.meta.dirname, '../..');

/** The source file of each public module. */
const modules = {
  '@dqlited/client': 'packages/client/src/index.ts',
  '@dqlited/kysely': 'packages/kysely/src/index.ts',
  dqlited: 'src/embedded/client.ts',
  'dqlited/server': 'src/embedded/index.ts',
  'dqlited/testing': 'src/testing/index.ts',
};

/** Returns all routes of the HTTP server. */
export function allRoutes(): readonly Route[] {
  return routeTable(anyServer(), '').routes;
}

/** Returns the sorted lines. Each starts with the kind of item, such as `flag` or `metric`. */
export function surface(): string[] {
  const stream = new PassThrough();
  const program = createProgram({ in: stream, out: stream, err: stream, environment: {} }, '0');
  const lines = [
    ...commandLines(program, 'dqlited'),
    ...settingNames.map((name) => `env ${variableOf(name)}`),
    ...settingNames.map((name) => `config-key ${fileKeyOf(name)}`),
    ...variablesInSources().map((name) => `env ${name}`),
    ...allRoutes().map(({ method, path }) => `http ${method} ${path}`),
    ...metrics.map(({ name, type }) => `metric ${name} ${type}`),
    ...Object.entries(errorTable).map(([name, { wire }]) => `error ${name} ${wire}`),
    ...['.', 'packages/client', 'packages/kysely'].flatMap(packageLines),
    ...exportLines(root, modules),
  ];
  return [...new Set(lines)].sort();
}

function* commandLines(command: Command, name: string): Generator<string> {
  yield `command ${name}`;
  for (const alias of command.aliases()) yield `command-alias ${name} ${alias}`;
  for (const at of command.registeredArguments.keys()) yield `argument ${name} #${at + 1}`;
  for (const { argChoices = [], envVar, long, short } of command.options) {
    for (const flag of [long, short]) if (flag !== undefined) yield `flag ${name} ${flag}`;
    for (const choice of argChoices) yield `flag-value ${name} ${long} ${choice}`;
    if (envVar !== undefined) yield `env ${envVar}`;
  }
  for (const inner of command.commands) yield* commandLines(inner, `${name} ${inner.name()}`);
}

/**
 * Finds the environment variables that the source reads directly, and that therefore appear in no
 * settings table.
 */
function variablesInSources(): string[] {
  const sources = readdirSync(join(root, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts'))
    .map((path) => join('src', path));
  return ['native-aio/index.js', ...sources].flatMap((path) => {
    const text = readFileSync(join(root, path), 'utf8');
    const code = text.replace(/\/\*[\s\S]*?\*\/|^\s*\/\/.*/gm, '');
    return (
      code.match(/\b(DQLITED_[A-Z_]+|AWS_[A-Z_0-9]+|LIBDQLITE_TRACE|NO_COLOR|NATIVE_AIO)\b/g) ?? []
    );
  });
}

/**
 * Returns a stub that stands in for any of a server's components. That is enough to list the
 * routes, because building the route table only passes the components to constructors.
 */
function anyServer(): ServerView {
  const any: unknown = new Proxy(() => {}, {
    get: (_, key) => (key === Symbol.toPrimitive ? () => 1 : any),
    apply: () => any,
  });
  return any as ServerView;
}

interface Manifest {
  readonly name: string;
  readonly exports: Readonly<Record<string, object>>;
  readonly bin?: object;
}

function packageLines(directory: string): string[] {
  const text = readFileSync(join(root, directory, 'package.json'), 'utf8');
  const { bin = {}, exports, name }: Manifest = JSON.parse(text);
  const entries = Object.entries(exports).flatMap(([path, conditions]) =>
    Object.keys(conditions).map((condition) => `package ${name}${path.slice(1)} ${condition}`),
  );
  return [...entries, ...Object.keys(bin).map((program) => `bin ${program}`)];
}
