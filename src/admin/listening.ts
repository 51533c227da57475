import { parseAddress } from '../base/address.ts';
import { connectTo } from '../runtime/native/endpoints.ts';

/**
 * Reports whether a process is listening at `address`. The kernel accepts connections even for a
 * paused or overloaded process. A server that times out but is still listening is therefore still
 * running, and must not be replaced by a copy of its data directory.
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
