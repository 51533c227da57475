import { getPriority } from 'node:os';
import type { LongWork } from '../../gateway/ports/long-work.ts';
import { system } from '../../native/system.ts';
import { wakeSoon } from '../process/prompt-threads.ts';

/** Threads with a lower number go first. */
const raiseBy = 10;

/** Long work often comes again. So the priority stays for up to twice this time. */
const keepMs = 1000;

/**
 * Lets the main thread go before all others while SQL threads run statements, and during other long work. Otherwise Linux makes it wait for
 * threads that have used a processor less than it, whatever their priority. Needs the addon, and the right to raise a priority: root has it,
 * and a service with LimitNICE.
 *
 * At other times nothing is raised: then the main thread would only take the processor from the Raft thread, and from clients on this
 * machine.
 */
export class MainThreadPriority implements LongWork {
  /** Without the addon, all threads that start meanwhile would have the higher priority, too. */
  #mayRaise = wakeSoon();
  readonly #usual = getPriority();
  readonly #present = new Set<object>();
  #wasUsed = false;
  #timer: NodeJS.Timeout | undefined;

  /** Call it on the main thread. */
  begin(work: object): void {
    this.#present.add(work);
    this.#wasUsed = true;
    if (this.#timer !== undefined || !this.#mayRaise) return;
    this.#mayRaise = system.setThreadPriority(this.#usual - raiseBy);
    if (!this.#mayRaise) return;
    this.#timer = setInterval(() => this.#lower(), keepMs).unref();
  }

  end(work: object): void {
    this.#present.delete(work);
  }

  #lower(): void {
    const isUsed = this.#wasUsed || this.#present.size > 0;
    this.#wasUsed = false;
    if (isUsed) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
    system.setThreadPriority(this.#usual);
  }
}
