import { join } from 'node:path';
import { findSupervisor } from '../runtime/native/sqlite-extension.ts';
import { type Environment, type EnvironmentOptions, environmentOf } from './environment.ts';
import type { LeaseBoard } from './lease-board.ts';
import { MistakeMonitor } from './mistake-monitor.ts';
import { PageService, type PageServiceOptions } from './page-service.ts';
import { RunDirectory } from './run-directory.ts';
import { ServiceNotifier } from './service-notifier.ts';
import { SignalRelay } from './signal-relay.ts';
import { Supervisor } from './supervisor.ts';

export interface RunOptions extends PageServiceOptions, EnvironmentOptions {
  readonly program: string;
  readonly args: readonly string[];
}

/** Runs a program whose SQLite finds the mapped files in the cluster, and returns its exit code. */
export async function runProgram(options: RunOptions): Promise<number> {
  const launcher = await Launcher.open(options);
  try {
    return (await launcher.start().ended).code;
  } finally {
    launcher.close();
  }
}

/** Serves the mapped files, and starts the program, which it can do again once that has ended. */
export class Launcher {
  /** True if this process outlives the program, so that systemd must not expect it to stop. */
  outlivesProgram = false;
  readonly #options: RunOptions;
  readonly #service: PageService;
  readonly #directory = new RunDirectory();
  readonly #relay = new SignalRelay(this.#directory.path);
  readonly #notifier: ServiceNotifier | undefined;
  readonly #warned = new Set<string>();
  #environment: Environment = {};

  private constructor(options: RunOptions, service: PageService) {
    this.#options = options;
    this.#service = service;
    this.#notifier = ServiceNotifier.to(options.environment.NOTIFY_SOCKET);
  }

  static async open(options: RunOptions): Promise<Launcher> {
    warnAboutEncoding(options);
    findSupervisor();
    const service = new PageService(options);
    await service.checkCluster();
    for (const file of options.files) file.place();
    const launcher = new Launcher(options, service);
    try {
      await launcher.#prepare();
      return launcher;
    } catch (error) {
      launcher.close();
      throw error;
    }
  }

  /** @param killAtMs see `Supervisor.killAt` */
  start(killAtMs?: number): Supervisor {
    const { args, environment, files, program } = this.#options;
    const warn = (message: string): void => this.#warnOnce(message);
    const watch = new MistakeMonitor(files, warn);
    const supervisor = this.#relay.relayTo(
      () =>
        new Supervisor({
          program,
          args,
          environment: this.#environment,
          socketCount: activatedSocketCount(environment),
          killAtMs,
          warn,
          onNotify: (assignments) =>
            this.#notifier?.notify(
              assignments.filter((line) => line !== 'STOPPING=1' || !this.outlivesProgram),
            ),
          onReport: (lines) => watch.onReport(lines),
          onRead: (index) => watch.onRead(index),
        }),
    );
    void supervisor.ended.then(({ hasRun, wasKilled }) => watch.stop(hasRun && !wasKilled));
    return supervisor;
  }

  /** Makes connections that are opened from now on write under the lease of these boards only. */
  useLease(boards: ReadonlyMap<string, LeaseBoard>): void {
    this.#service.boards = boards;
  }

  /** Sends sd_notify assignments, one on each line, if systemd has started this process. */
  notify(text: string): void {
    this.#notifier?.notify(text.split('\n'));
  }

  close(): void {
    this.#service.close();
    this.#directory.remove();
    this.#relay.close();
  }

  async #prepare(): Promise<void> {
    const directory = this.#directory.path;
    await Promise.all([this.#service.listen(join(directory, 'socket')), this.#relay.ready]);
    this.#directory.open();
    this.#environment = {
      ...environmentOf(this.#options, this.#directory),
      ...(this.#notifier && { NOTIFY_SOCKET: join(directory, 'notify') }),
    };
  }

  #warnOnce(message: string): void {
    if (!this.#warned.has(message)) this.#options.warn(message);
    this.#warned.add(message);
  }
}

/** Returns the number of sockets that systemd has passed to this process. See sd_listen_fds(3). */
function activatedSocketCount({ LISTEN_FDS = '', LISTEN_PID }: Environment): number {
  return LISTEN_PID === String(process.pid) && /^\d{1,3}$/.test(LISTEN_FDS)
    ? Number(LISTEN_FDS)
    : 0;
}

/** Node.js has replaced any bytes that are not UTF-8, so the program cannot get the originals. */
function warnAboutEncoding({ args, environment, warn }: RunOptions): void {
  const values = [
    ...args.map((value, at) => [`argument ${at + 1}`, value]),
    ...Object.entries(environment).map(([name, value]) => [`the variable ${name}`, value]),
  ];
  for (const [name, value] of values) {
    if (value?.includes('\ufffd'))
      warn(`${name} may not be valid UTF-8: the program gets U+FFFD in place of any invalid bytes`);
  }
}
