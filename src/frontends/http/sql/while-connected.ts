import type { ClientSession } from '../../forwarding/client-session.ts';
import type { Exchange } from '../exchange.ts';
import { evicted } from '../held-memory.ts';

/**
 * Calls `run`, and aborts the session if the client disconnects. From now on, the connection is
 * also closed if the request is evicted to free memory.
 */
export async function whileConnected<T>(
  { memory, trip }: Exchange,
  session: ClientSession,
  run: () => Promise<T>,
): Promise<T> {
  memory.onEviction = () => trip.abort(evicted());
  trip.onClose = () => session.abort();
  if (trip.isCutOff) session.abort();
  try {
    return await run();
  } finally {
    trip.onClose = undefined;
  }
}
