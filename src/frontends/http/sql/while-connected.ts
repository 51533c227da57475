import type { ClientSession } from '../../forwarding/client-session.ts';
import type { Exchange } from '../exchange.ts';
import { evicted } from '../held-memory.ts';

/**
 * Calls `run`, and aborts the session if the client disconnects. From now on, the connection is
 * also closed if the request is evicted to free memory.
 */
export async function whileConnected<T>(
  exchange: Exchange,
  session: ClientSession,
  run: () => Promise<T>,
): Promise<T> {
  const abort = (): void => session.abort();
  exchange.memory.onEviction = () => exchange.abort(evicted());
  exchange.response.on('close', abort);
  if (exchange.isCutOff) abort();
  try {
    return await run();
  } finally {
    exchange.response.off('close', abort);
  }
}
