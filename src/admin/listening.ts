import { parseAddress } from '../base/address.ts';
import { connectTo } from '../native/endpoints.ts';

/**
 * Whether a process listens at `address`. The kernel accepts connections for a process that is paused or overloaded. So a server that has not
 * answered in time, but for which this is true, still runs: a copy of its data directory must not take its place.
 */
export function isListening(address: string, signal: AbortSignal): Promise<boolean> {
  const endpoint = parseAddress(address);
  if (endpoint === undefined) return Promise.resolve(false);
  return new Promise((resolve) => {
    const socket = connectTo(endpoint, {});
    const end = (): void => void socket.destroy();
    signal.addEventListener('abort', end, { once: true });
    socket.on('error', () => {});
    socket.once('close', () => resolve(false));
    socket.once('connect', () => {
      resolve(true);
      end();
    });
  });
}
