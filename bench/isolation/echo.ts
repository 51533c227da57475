import { once } from 'node:events';
import { connect } from 'node:net';
import { freePort } from '../../test/support/ports.ts';
import { atExit, compile, startHelper } from '../machine/native.ts';

/** A connection to an echo server (native/echo.c). */
export interface Echo {
  /** Sends a request, and resolves when the response arrives. */
  ask(): Promise<void>;
  close(): void;
}

/**
 * Starts the echo server. Call this before changing this process's priority, which the server would
 * inherit.
 * @param file a new file to which the server durably writes 4 KiB before each response
 */
export async function startEcho(file?: string): Promise<Echo> {
  const port = await freePort();
  const program = await startHelper(compile('echo'), [
    String(port),
    ...(file === undefined ? [] : [file]),
  ]);
  const stop = atExit(() => program.kill());
  const socket = connect(port, '127.0.0.1');
  await once(socket, 'connect');
  socket.setNoDelay(true);
  let responded = (): void => {};
  socket.on('data', () => responded());
  return {
    ask: () =>
      new Promise((resolve) => {
        responded = resolve;
        socket.write('question');
      }),
    close: () => {
      stop();
      socket.destroy();
      program.kill();
    },
  };
}
