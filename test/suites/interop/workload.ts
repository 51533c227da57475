import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { Acknowledgements } from '../../support/acknowledgements.ts';
import { outside } from '../../support/outside.ts';

/**
 * A running client program, such as http/workload.mjs. The program first prints the results of its
 * feature checks, which `seen` resolves to, and then the outcome of each write.
 */
export class Workload extends Acknowledgements {
  readonly seen: Promise<unknown>;
  readonly #child: ReturnType<typeof spawn>;
  readonly #ended: Promise<unknown>;

  /** @param line the command, optionally preceded by variables such as `NAME=value` */
  constructor([first = '', ...rest]: readonly string[]) {
    super();
    const [command, args] = outside(first, rest);
    this.#child = spawn(command, args, { stdio: ['pipe', 'pipe', 'inherit'] });
    this.#ended = new Promise((resolve) => this.#child.once('close', resolve));
    let see: (seen: unknown) => void = () => {};
    this.seen = new Promise((resolve) => {
      see = resolve;
    });
    void this.#ended.then(() => see('the program has ended'));
    if (this.#child.stdout === null) throw new Error('the output is piped');
    createInterface(this.#child.stdout).on('line', (line) => {
      const { error, value, ...seen } = JSON.parse(line);
      const at = performance.now();
      if (value === undefined) see(seen);
      else if (error === undefined) this.acknowledged.push({ value, begunAt: at, endedAt: at });
      else this.failed.push({ value, error: new Error(error) });
    });
  }

  /** Starts the writes of http/workload.mjs, which would otherwise slow the start of other clients. */
  begin(): void {
    this.#child.stdin?.write('\n');
  }

  async stop(): Promise<void> {
    this.#child.stdin?.end();
    await this.#ended;
  }

  kill(): void {
    this.#child.kill('SIGKILL');
  }
}
