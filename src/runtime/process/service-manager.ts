import { execFile } from 'node:child_process';
import type { Logger } from '../../base/logger.ts';

/** Reports the state of the server to systemd (sd_notify). Does nothing when systemd did not start the process. */
export interface ServiceManager {
  /** The service runs. Later calls change only the status. */
  ready(status: string): void;
  stopping(): void;
  close(): void;
}

/** The variables that systemd sets for a service of Type=notify. */
export interface NotifyVariables {
  readonly NOTIFY_SOCKET?: string | undefined;
  readonly WATCHDOG_USEC?: string | undefined;
}

/** After this time `systemd-notify` is ended, even if systemd did not take the message. */
const NOTIFY_TIMEOUT_MS = 5000;

/**
 * Runs `systemd-notify` for each message, because Node has no datagram unix sockets. The unit therefore needs
 * NotifyAccess=all. While `isAlive` returns true, systemd's watchdog gets two signs of life in each period. Without them
 * systemd restarts the server.
 */
export function serviceManager(
  variables: NotifyVariables,
  isAlive: () => boolean,
  logger: Logger,
): ServiceManager {
  if (!variables.NOTIFY_SOCKET) return { ready() {}, stopping() {}, close() {} };
  let isMissing = false;
  const notify = (...assignments: string[]): void => {
    if (isMissing) return;
    const options = { timeout: NOTIFY_TIMEOUT_MS };
    const child = execFile('systemd-notify', assignments, options, (error) => {
      if (error === null) return;
      isMissing = (error as NodeJS.ErrnoException).code === 'ENOENT';
      logger.warn({ err: error }, 'cannot notify the service manager');
    });
    // The server does not wait for `systemd-notify` when it ends.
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
