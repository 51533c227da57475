import { execFile } from 'node:child_process';
import type { Logger } from '../../base/logger.ts';

/**
 * Reports the server's state to systemd (sd_notify). A no-op if systemd did not start the process.
 */
export interface ServiceManager {
  /** Reports that the service is ready. Later calls only update the status. */
  ready(status: string): void;
  stopping(): void;
  close(): void;
}

/** The environment variables that systemd sets for a Type=notify service. */
export interface NotifyVariables {
  readonly NOTIFY_SOCKET?: string | undefined;
  readonly WATCHDOG_USEC?: string | undefined;
}

/** `systemd-notify` is killed after this time, even if systemd has not accepted the message. */
const notifyTimeoutMs = 5000;

/**
 * Creates a `ServiceManager` that runs `systemd-notify` for each message, because Node.js has no
 * Unix datagram sockets. The messages come from a child process, so the systemd unit needs
 * NotifyAccess=all. While `isAlive` returns true, systemd's watchdog is pinged twice per watchdog
 * period. If the pings stop, systemd restarts the server.
 */
export function serviceManager(
  variables: NotifyVariables,
  isAlive: () => boolean,
  logger: Pick<Logger, 'warn'>,
): ServiceManager {
  if (!variables.NOTIFY_SOCKET) return { ready() {}, stopping() {}, close() {} };
  let isMissing = false;
  const notify = (...assignments: string[]): void => {
    if (isMissing) return;
    const options = { timeout: notifyTimeoutMs };
    const child = execFile('systemd-notify', assignments, options, (error) => {
      if (error === null) return;
      isMissing = (error as NodeJS.ErrnoException).code === 'ENOENT';
      logger.warn({ err: error }, 'cannot notify the service manager');
    });
    // Do not let `systemd-notify` delay the server's exit.
    child.unref();
    for (const pipe of [child.stdin, child.stdout, child.stderr]) pipe?.destroy();
  };
  const periodMs = Number(variables.WATCHDOG_USEC ?? 0) / 1000;
  let watchdog: NodeJS.Timeout | undefined;
  return {
    ready(status) {
      notify('--ready', `--status=${status}`);
      if (!(periodMs > 0) || watchdog !== undefined) return;
      watchdog = setInterval(() => isAlive() && notify('WATCHDOG=1'), periodMs / 2);
      watchdog.unref();
    },
    stopping: () => notify('STOPPING=1'),
    close: () => clearInterval(watchdog),
  };
}
