import type { ClientSession } from '../../../sessions/client-session.ts';
import type { Exchange } from '../exchange.ts';

/** Stops what `run` does when the client leaves. From now on the connection is closed when other clients need its memory. */
export async function whileConnected<T>(
  { memory, response }: Exchange,
  session: ClientSession,
  run: () => Promise<T>,
): Promise<T> {
  memory.onEviction = () => response.destroy();
  const abort = (): void => session.abort();
  response.once('close', abort);
  try {
    return await run();
  } finally {
    response.off('close', abort);
  }
}
