import { constants } from 'node:os';
import { loadLauncherAddon } from '../runtime/native/sqlite-extension.ts';

const retryMs = 20;
const watchdogMs = 100;
/** Later messages are dropped while this many are waiting for room in systemd's queue. */
const maxWaiting = 100;

/**
 * These assignments do not survive the relay: this process must remain the main one, and the others
 * come with descriptors.
 */
const withheld = /^(MAINPID|MAINPIDFD|MAINPIDFDID|BARRIER|FDSTORE)=|^$/;

/**
 * Sends sd_notify messages from this process, the only one that systemd listens to by default. Under a
 * lease, programs come and go within one service, so this also feeds the watchdog whenever none can.
 */
export class ServiceNotifier {
  readonly #address: string;
  readonly #addon = loadLauncherAddon();
  readonly #waiting: string[] = [];
  /** True once systemd has been told that the service is ready, which starts its watchdog. */
  #isReady = false;
  #watchdog: NodeJS.Timeout | undefined;
  #start: { readonly timer: NodeJS.Timeout; readonly finish: () => void } | undefined;

  private constructor(address: string) {
    this.#address = address;
  }

  /** Returns undefined if there is no Unix socket at `address` to send to. */
  static to(address = ''): ServiceNotifier | undefined {
    return /^[/@]/.test(address) ? new ServiceNotifier(address) : undefined;
  }

  /** True while a program is starting in a service that systemd already takes for ready. */
  get isHidingStart(): boolean {
    return this.#start !== undefined;
  }

  /** Answers for the service until the next program starts. */
  standIn(): void {
    clearTimeout(this.#start?.timer);
    this.#start = undefined;
    this.#watchdog ??= setInterval(() => {
      // An earlier ping would start the watchdog, which a program that is starting does not expect.
      if (this.#isReady) this.#send(['WATCHDOG=1']);
    }, watchdogMs).unref();
  }

  standBy(reason: string): void {
    this.#send(['READY=1', `STATUS=standby: ${reason.replaceAll('\n', ' ')}`]);
  }

  /**
   * Leaves the service to a program that has got the lease: at once if systemd is still waiting for it,
   * and otherwise when it is ready, or has had `timeoutMs` for that.
   */
  handOver(timeoutMs: number, onStarted: (isReady: boolean) => void): void {
    this.#send(['STATUS=holding the lease']);
    const finish = (isReady = true): void => {
      this.close();
      onStarted(isReady);
    };
    if (this.#isReady)
      this.#start = { timer: setTimeout(finish, timeoutMs, false).unref(), finish };
    else this.close();
  }

  /** Passes on a message of the program. */
  relay(assignments: readonly string[]): void {
    // While we stand in, only the program is stopping, and not the service.
    const isStandingIn = this.#watchdog !== undefined && !this.isHidingStart;
    this.#send(assignments.filter((line) => line !== 'STOPPING=1' || !isStandingIn));
    if (assignments.includes('READY=1')) this.#start?.finish();
  }

  /** Answers a signal that no program gets now, because a unit of Type=notify-reload waits for that. */
  confirmReload(): void {
    if (!this.#isReady) return;
    this.#send(['RELOADING=1', `MONOTONIC_USEC=${process.hrtime.bigint() / 1000n}`]);
    this.#send(['READY=1']);
  }

  /** Stops standing in. */
  close(): void {
    clearTimeout(this.#start?.timer);
    clearInterval(this.#watchdog);
    this.#start = undefined;
    this.#watchdog = undefined;
  }

  #send(assignments: readonly string[]): void {
    this.#isReady ||= assignments.includes('READY=1');
    const text = assignments.filter((line) => !withheld.test(line)).join('\n');
    if (text === '' || this.#waiting.length >= maxWaiting) return;
    if (this.#waiting.push(text) === 1) this.#flush();
  }

  #flush(): void {
    for (let text = this.#waiting[0]; text !== undefined; text = this.#waiting[0]) {
      if (this.#addon.sendDatagram(this.#address, text) === -constants.errno.EAGAIN) {
        setTimeout(() => this.#flush(), retryMs).unref();
        return;
      }
      this.#waiting.shift();
    }
  }
}
