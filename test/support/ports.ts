import { createServer, type Server } from 'node:net';

/**
 * Ports of 127.0.0.1 for the servers of tests. Test files run side by side, so that two of them must not get the same
 * port: see `reserve`.
 */

const FREE_PORTS = [21000, 21600];
const PORTS_PER_RANGE = 100;
const FIRST_LASTING_PORT = 21_700;
/** The ports from 21880 on belong to the clusters of test/mixed. */
const LASTING_PORTS = 180;
let freeHandedOut = 0;
let lastingHandedOut = 0;

/** A port that no program listens on. It is below the range from which the kernel takes ports for clients. */
export async function freePort(): Promise<number> {
  for (let i = 0; i < FREE_PORTS.length * PORTS_PER_RANGE; i++) {
    const at = (process.pid + freeHandedOut++) % (FREE_PORTS.length * PORTS_PER_RANGE);
    const first = FREE_PORTS[Math.floor(at / PORTS_PER_RANGE)] ?? 0;
    const port = first + (at % PORTS_PER_RANGE);
    if ((await reserve(port)) && (await isFree(port))) return port;
  }
  throw new Error('no free port');
}

/**
 * A free port for a server that stops and starts again: `freePort` never returns it to another test while the server is
 * down.
 */
export async function lastingPort(): Promise<number> {
  for (let i = 0; i < LASTING_PORTS; i++) {
    const port = FIRST_LASTING_PORT + ((process.pid * 16 + lastingHandedOut++) % LASTING_PORTS);
    if ((await reserve(port)) && (await isFree(port))) return port;
  }
  throw new Error('no free port');
}

/** Whether a server can listen on the port now. */
export function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}

const RESERVED_PORTS = 64;
const reservations: Server[] = [];

/**
 * Reserves a port for this process; false when another process has it. An abstract socket with the port in its name is the
 * reservation. It ends with the process, or after 64 more reservations.
 */
function reserve(port: number): Promise<boolean> {
  const reservation = createServer().unref();
  return new Promise((resolve) => {
    reservation.once('error', () => resolve(false));
    reservation.listen(`\0dqlited-test-port-${port}`, () => {
      reservations.push(reservation);
      if (reservations.length > RESERVED_PORTS) reservations.shift()?.close();
      resolve(true);
    });
  });
}
