import { once } from 'node:events';
import { connect } from 'node:net';
import { freePort } from '../test/support/ports.ts';
import { atExit, compile, startHelper } from './native.ts';

/** A program that sends back what it gets: native/echo.c. */
export interface Echo {
  /** Resolves when the answer has arrived. */
  ask(): Promise<void>;
  close(): void;
}

/**
 * Starts the program with the usual priority. Call it before this process changes its own.
 * @param file before each answer the program writes 4 KiB durably to this new file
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
  let answered = (): void => {};
  socket.on('data', () => answered());
  return {
    ask: () =>
      new Promise((resolve) => {
        answered = resolve;
        socket.write('question');
      }),
    close: () => {
      stop();
      socket.destroy();
      program.kill();
    },
  };
}
