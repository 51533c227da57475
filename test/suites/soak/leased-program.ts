import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { program } from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';
import type { Ledger } from './ledger.ts';
import type { Servers } from './servers.ts';

/** Two instances of `dqlited run --exclusive`, of which one at a time runs leased.py. */
export class LeasedProgram {
  storedCount = 0;
  readonly #servers: Servers;
  readonly #ledger: Ledger;
  readonly #base: string;

  constructor(servers: Servers, ledger: Ledger, base: string) {
    this.#servers = servers;
    this.#ledger = ledger;
    this.#base = base;
  }

  /**
   * Runs both instances until `signal` is aborted, and restarts one that ends, as systemd would.
   * @throws Error if the program runs twice at once
   */
  async run(logFile: string, signal: AbortSignal): Promise<void> {
    const log = openSync(logFile, 'w');
    const keepRunning = async (name: string): Promise<void> => {
      const cwd = join(this.#base, name);
      mkdirSync(cwd);
      while (!signal.aborted) {
        await this.#runInstance(cwd, log, signal);
        await sleep(1000);
      }
    };
    await Promise.all(['first-instance', 'second-instance'].map(keepRunning));
    closeSync(log);
  }

  async #runInstance(cwd: string, log: number, signal: AbortSignal): Promise<void> {
    const flags = [...this.#servers.clientFlags, '--exclusive', '--map', 'leased.db=leased'];
    const script = [join(import.meta.dirname, 'leased.py'), join(this.#base, 'running')];
    const args = ['run', ...flags, '--', 'python3', ...script];
    const child = spawn(...outside(program, args), { cwd, stdio: ['ignore', 'pipe', log] });
    const closed = once(child, 'close');
    const stop = (): void => void child.kill('SIGTERM');
    signal.addEventListener('abort', stop);
    process.once('exit', stop);
    let acknowledge = (): void => {};
    for await (const line of createInterface({ input: child.stdout })) {
      const [word, ref, atMs] = line.split(' ');
      if (word === 'twice') throw new Error('the program under the lease runs twice');
      if (word === 'begin') ({ acknowledge } = this.#ledger.begin('leased', ref, Number(atMs)));
      if (word !== 'stored') continue;
      acknowledge();
      this.storedCount += 1;
    }
    await closed;
    signal.removeEventListener('abort', stop);
    process.off('exit', stop);
  }
}
