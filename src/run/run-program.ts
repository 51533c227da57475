import { once } from 'node:events';
import { closeSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { loadLauncherAddon } from '../runtime/native/sqlite-extension.ts';
import { type Environment, type EnvironmentOptions, environmentOf } from './environment.ts';
import type { Inheritance } from './inheritance.ts';
import type { LeaseMemory } from './lease-memory.ts';
import { whyExtensionIsMissing } from './missing-extension.ts';
import { MistakeMonitor } from './mistake-monitor.ts';
import { PageService, type PageServiceOptions } from './page-service.ts';
import { RunDirectory } from './run-directory.ts';
import { ServiceNotifier } from './service-notifier.ts';
import { SignalCatcher } from './signal-catcher.ts';
import { SignalRelay } from './signal-relay.ts';
import { type Ending, Supervisor, signalBase } from './supervisor.ts';

export interface RunOptions extends PageServiceOptions, EnvironmentOptions {
  readonly inheritance: Inheritance;
}

/** Runs a program whose SQLite finds the mapped files in the cluster, and returns its exit code. */
export function runProgram(options: RunOptions): Promise<number> {
  return Launcher.run(options, (launcher) => launcher.start().ended);
}

/** Serves the mapped files, and starts the program, which it can do again once that has ended. */
export class Launcher {
  /** Undefined unless systemd has started this process. */
  readonly notifier: ServiceNotifier | undefined;
  readonly relay: SignalRelay;
  readonly #options: RunOptions;
  readonly #service: PageService;
  readonly #directory = new RunDirectory();
  readonly #warned = new Set<string>();
  #environment: Environment = {};

  private constructor(options: RunOptions) {
    this.#options = options;
    this.#service = new PageService(options);
    this.notifier = ServiceNotifier.to(options.inheritance.environment.NOTIFY_SOCKET);
    this.relay = new SignalRelay(this.notifier);
  }

  /**
   * Returns the exit code for this process, unless it has to die of a signal.
   * @param work returns how the last program has ended, or undefined if a signal has ended a wait
   */
  static async run(
    options: RunOptions,
    work: (launcher: Launcher) => Promise<Ending | undefined>,
  ): Promise<number> {
    const addon = loadLauncherAddon();
    const launcher = new Launcher(options);
    const { relay } = launcher;
    const catcher = new SignalCatcher(launcher.#directory.path, (signal) => relay.receive(signal));
    let ending: Ending | undefined;
    try {
      await Promise.race([
        Promise.all([catcher.ready, launcher.#service.checkCluster()]),
        once(relay.ending, 'abort'),
      ]);
      if (!relay.ending.aborted) await launcher.#prepare();
      if (!relay.ending.aborted) ending = await work(launcher);
    } finally {
      launcher.#service.close();
      launcher.notifier?.close();
      if (ending?.isDetached !== true) launcher.#directory.remove();
      catcher.close();
      // A late signal must not replace the program's exit code.
      if (ending === undefined) addon.restoreSignals();
    }
    if (ending === undefined) {
      // A service manager counts death by its own signal as a clean stop, but not the equivalent code.
      addon.takeDefaultAction(relay.ending.reason);
      return signalBase + relay.ending.reason;
    }
    // After Ctrl-C, a shell stops its script only if the command has died of the signal.
    if (ending.signal === constants.signals.SIGINT) addon.takeDefaultAction(ending.signal);
    // As it exits, Node.js would undo what the program has done to the terminal.
    for (const stream of relay.terminals) process.once('exit', () => closeSync(stream));
    return ending.code;
  }

  /** @param killAtMs see `Supervisor.killAt` */
  start(killAtMs?: number): Supervisor {
    const options = this.#options;
    const warn = (message: string): void => this.#warnOnce(message);
    const watch = new MistakeMonitor(options.files, warn, (path) =>
      whyExtensionIsMissing(path, options),
    );
    const supervisor = new Supervisor({
      ...options.inheritance,
      environment: this.#environment,
      killAtMs,
      warn,
      onNotify: (assignments) => this.notifier?.relay(assignments),
      onReport: (lines) => watch.onReport(lines),
      onRead: (index) => watch.onRead(index),
    });
    this.relay.relayTo(supervisor);
    void supervisor.ended.then(({ hasRun, wasKilled }) => watch.stop(hasRun && !wasKilled));
    return supervisor;
  }

  /** Makes connections that are opened from now on write only under the lease that this memory belongs to. */
  useLease(leaseMemories: ReadonlyMap<string, LeaseMemory>): void {
    this.#service.leaseMemories = leaseMemories;
  }

  async #prepare(): Promise<void> {
    const directory = this.#directory.path;
    for (const file of this.#options.files) file.place();
    await this.#service.listen(join(directory, 'socket'));
    this.#directory.open();
    this.#environment = {
      ...environmentOf(this.#options.inheritance.environment, this.#options, this.#directory),
      ...(this.notifier && { NOTIFY_SOCKET: join(directory, 'notify') }),
    };
  }

  #warnOnce(message: string): void {
    if (!this.#warned.has(message)) this.#options.warn(message);
    this.#warned.add(message);
  }
}
