import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import { outside } from '../../support/outside.ts';
import { until } from '../../support/until.ts';

const execute = promisify(execFile);
const options = { maxBuffer: 2 ** 26 };

/** A command's exit code, and its combined stdout and stderr. */
export interface Ended {
  readonly code: number;
  readonly output: string;
}

type Mounts = Readonly<Record<string, string>>;

/** Runs a program on the host and returns its output. Rejects if it fails. */
export async function command(program: string, ...args: string[]): Promise<string> {
  return (await execute(...outside(program, args), options)).stdout;
}

/**
 * A shell script that runs a command in a new cgroup in each of the host's cgroup hierarchies. If
 * containers shared a cgroup, the systemd of one would stop the services of another.
 */
const inOwnGroup = `for top in /sys/fs/cgroup /sys/fs/cgroup/systemd /sys/fs/cgroup/unified; do
  [ -e $top/cgroup.procs ] || continue
  mkdir $top/dqlited-test-$$ && echo $$ > $top/dqlited-test-$$/cgroup.procs
done
exec "$0" "$@"`;

/**
 * A Debian system with systemd that runs in a container. Its file changes are discarded when it
 * stops.
 */
export class Machine {
  readonly #container: ChildProcess;
  #init = '';

  /**
   * Boots the system whose root file system is the directory `tree`. If `network` is given, the
   * system uses that network namespace instead of the host's. `mounts` maps paths in the system to
   * the files or directories of the host that appear there.
   */
  static async start(
    t: Test,
    tree: string,
    network?: string,
    mounts: Mounts = {},
  ): Promise<Machine> {
    const machine = new Machine(tree, network, mounts);
    t.teardown(() => machine.stop());
    await until(
      async () => {
        machine.#init = await command('pgrep', '--parent', String(machine.#container.pid)).catch(
          () => '',
        );
        const state = machine.#init && (await machine.run('systemctl is-system-running --wait'));
        return state !== '' && /^(running|degraded)$/m.test(state.output);
      },
      () => 'systemd starts in the container',
    );
    return machine;
  }

  private constructor(tree: string, network: string | undefined, mounts: Mounts) {
    const place = network === undefined ? [] : [`--network-namespace-path=/run/netns/${network}`];
    const binds = Object.entries(mounts).map(([inside, source]) => `--bind=${source}:${inside}`);
    const args = [
      '--keep-unit',
      '--register=no',
      '--volatile=overlay',
      ...place,
      ...binds,
      '--boot',
    ];
    const boot = ['systemd-nspawn', `--directory=${tree}`, ...args];
    this.#container = spawn('sh', ['-c', inOwnGroup, ...boot], { stdio: 'ignore' });
  }

  /** Runs a command line as root, in the directory /srv. */
  async run(line: string): Promise<Ended> {
    const variables = ['PATH=/usr/sbin:/usr/bin:/sbin:/bin', 'DEBIAN_FRONTEND=noninteractive'];
    const shell = ['env', '-i', ...variables, 'sh', '-c', `cd /srv; exec 2>&1; ${line}`];
    const args = ['--target', this.#init.trim(), '--all', ...shell];
    return execute('nsenter', args, options).then(
      ({ stdout }) => ({ code: 0, output: stdout }),
      ({ code, stdout }) => ({ code, output: stdout }),
    );
  }

  /** Runs a script that must succeed, and returns its output. */
  async must(script: string): Promise<string> {
    const { code, output } = await this.run(`set -e\n${script}`);
    if (code === 0) return output;
    const journal = await this.run('journalctl --unit dqlited --lines 20 --output cat');
    throw new Error(`exit code ${code} from\n${script}\n${output}\n${journal.output}`);
  }

  /** Stops the machine as a power cut would. */
  async stop(): Promise<void> {
    if (this.#container.exitCode !== null || this.#container.signalCode !== null) return;
    const ended = once(this.#container, 'exit');
    // Killing the init process terminates the container's other processes, and then the container.
    if (this.#init === '') this.#container.kill();
    else process.kill(Number(this.#init), 'SIGKILL');
    await ended;
    const group = `*/dqlited-test-${this.#container.pid}*`;
    await command(
      'find',
      '/sys/fs/cgroup',
      '-depth',
      '-type',
      'd',
      '-path',
      group,
      '-delete',
    ).catch(() => {});
  }
}
