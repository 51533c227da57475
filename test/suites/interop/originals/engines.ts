import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { execute, LibsqlStream } from '../../../support/libsql.ts';
import { outside } from '../../../support/outside.ts';
import { isNightly } from '../../../support/settings.ts';
import { condaPrograms, nodePackages, pythonProgram, type Tool } from '../tools.ts';

/** The first column of each row, as text, or the error. */
export type Outcome = readonly string[] | { readonly error: string };

/** Runs each script in an empty database. A statement must fit on one line. */
export type Engine = (scripts: readonly (readonly string[])[]) => Promise<Outcome[][]>;

/** Only the nightly run installs libSQL and sqlean. */
export const isCompared = (original: string): boolean => isNightly || original === 'SQLite';
const unused: Tool = { command: '', args: [] };

const tools = {
  libsql: isCompared('libSQL') ? nodePackages(import.meta.dirname) : unused,
  // The system's shell is years older than the servers' SQLite.
  shell: condaPrograms('sqlite=3.53.4'),
  sqlean: isCompared('sqlean') ? pythonProgram('sqlean') : unused,
};

/** The reason to skip the comparisons, or false if they can run. */
export const noOriginals = Object.values(tools).find(({ missing }) => missing)?.missing ?? false;

function installed(tool: Tool) {
  if (tool.missing !== undefined) throw new Error(tool.missing);
  return tool;
}

function pipe(command: string, args: readonly string[], input: string) {
  const running = promisify(execFile)(...outside(command, args), { maxBuffer: 1 << 28 });
  running.child.stdin?.end(input);
  return running;
}

async function inJson(command: string, args: readonly string[], scripts: unknown) {
  return JSON.parse((await pipe(command, args, JSON.stringify(scripts))).stdout);
}

/** The shell reports errors apart from rows, so they are matched to statements by line number. */
const inShell: Engine = async (scripts) => {
  const end = '#end';
  const lines = ['.nullvalue NULL'];
  const numbers = scripts.map((script) => {
    lines.push('.open');
    return script.map((sql) => lines.push(`${sql};`, `.print '${end}'`) - 1);
  });
  const shell = join(installed(tools.shell).command, 'sqlite3');
  const input = `${lines.join('\n')}\n`;
  // The shell's exit code is 1 after any failed statement.
  const { stderr, stdout } = await pipe(shell, ['-init', '/dev/null'], input).catch((failure) =>
    failure.code === 1 ? failure : Promise.reject(failure),
  );
  const reports: RegExpExecArray[] = [...stderr.matchAll(/^[\w ]*rror near line (\d+): (.*)/gm)];
  const errors = new Map(reports.map(([, line, error = '']) => [Number(line), { error }]));
  const outputs = stdout.split(`${end}\n`).values();
  return numbers.map((script) =>
    script.map((line) => {
      const rows = outputs.next().value.split('\n').slice(0, -1);
      return errors.get(line) ?? rows;
    }),
  );
};

/** The programs whose SQL the server imitates, by their names in README.md. */
export const originals = {
  SQLite: inShell,
  libSQL: (scripts) => {
    const args = [join(import.meta.dirname, 'libsql.cjs'), installed(tools.libsql).command];
    return inJson(process.execPath, args, scripts);
  },
  sqlean: (scripts) => {
    const { args, command } = installed(tools.sqlean);
    return inJson(command, args, scripts);
  },
} satisfies Record<string, Engine>;

export type Original = keyof typeof originals;

/** Returns an engine that runs scripts on a server. */
export function serverAt(address: string): Engine {
  let databases = 0;
  return async (scripts) => {
    const outcomes: Outcome[][] = [];
    for (const script of scripts) {
      const stream = new LibsqlStream(`http://${address}/script${++databases}`);
      const responses = await stream.send(...script.map((sql) => execute(sql)), { type: 'close' });
      outcomes.push(
        responses
          .slice(0, -1)
          .map(({ message, result }) =>
            result ? result.rows.map(([{ value }]) => String(value ?? 'NULL')) : { error: message },
          ),
      );
    }
    return outcomes;
  };
}
