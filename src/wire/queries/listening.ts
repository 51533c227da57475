import { connectTo } from '../../runtime/native/endpoints.ts';
import { parsePinnedAddress } from '../dialing/shared-names.ts';

/**
 * Reports whether a process is listening at `address`. The kernel accepts connections even for a
 * paused or overloaded process. A server that times out but is still listening is therefore still
 * running, and must not be replaced by a copy of its data directory.
 */
export async function isListening(address: string, signal: AbortSignal): Promise<boolean> {
  const endpoint = parsePinnedAddress(address);
  if (endpoint === undefined) return false;
  const socket = await connectTo(endpoint, { signal }).catch(() => undefined);
  socket?.destroy();
  return socket !== undefined;
}

/** Reports whether the network says that no process is at `address`. Silence proves nothing. */
export async function isVacant(address: string, signal: AbortSignal): Promise<boolean> {
  const endpoint = parsePinnedAddress(address);
  try {
    if (endpoint !== undefined) (await connectTo(endpoint, { signal })).destroy();
    return false;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    return code === 'ECONNREFUSED' || code === 'EHOSTUNREACH';
  }
}
