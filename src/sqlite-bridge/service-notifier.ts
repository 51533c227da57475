import { constants } from 'node:os';
import { loadNativeAddon } from '../runtime/native/addon.ts';

const retryMs = 20;
/** Later messages are dropped while this many are waiting for room in systemd's queue. */
const maxWaiting = 100;

/**
 * These assignments do not survive the relay: this process must remain the main one, and the others
 * come with descriptors.
 */
const withheld = /^(MAINPID|MAINPIDFD|MAINPIDFDID|BARRIER|FDSTORE)=|^$/;

/** Sends sd_notify messages from this process, the only one that systemd listens to by default. */
export class ServiceNotifier {
  readonly #send: (text: string) => number;
  readonly #waiting: string[] = [];

  private constructor(send: (text: string) => number) {
    this.#send = send;
  }

  /** Returns undefined if there is no Unix socket at `address` to send to, or no addon to send with. */
  static to(address = ''): ServiceNotifier | undefined {
    const addon = /^[/@]/.test(address) ? loadNativeAddon().addon : undefined;
    return addon && new ServiceNotifier((text) => addon.sendDatagram(address, text));
  }

  notify(assignments: readonly string[]): void {
    const text = assignments.filter((line) => !withheld.test(line)).join('\n');
    if (text === '' || this.#waiting.length >= maxWaiting) return;
    if (this.#waiting.push(text) === 1) this.#flush();
  }

  #flush(): void {
    for (let text = this.#waiting[0]; text !== undefined; text = this.#waiting[0]) {
      if (this.#send(text) === -constants.errno.EAGAIN) {
        setTimeout(() => this.#flush(), retryMs).unref();
        return;
      }
      this.#waiting.shift();
    }
  }
}
