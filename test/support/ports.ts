import { createServer, type Server } from 'node:net';

/**
 * The first port of each of the two ranges from which `freePort` allocates loopback ports for test
 * servers. Test files run concurrently, and `reserve` keeps two of them from getting the same port.
 */

const FREE_PORTS = [21000, 21600];
const PORTS_PER_RANGE = 100;
const FIRST_LASTING_PORT = 21_700;
/**
 * The number of ports in the range of `lastingPort`, 21700 to 21879. The ports from 21880 up are
 * reserved for the clusters of test/mixed.
 */
const LASTING_PORTS = 180;
let freeHandedOut = 0;
let lastingHandedOut = 0;

/** Returns an unused port below the kernel's ephemeral port range. */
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
 * Returns a free port for a server that will be restarted. It comes from a range that `freePort`
 * does not use, so that no other test takes it while the server is down.
 */
export async function lastingPort(): Promise<number> {
  for (let i = 0; i < LASTING_PORTS; i++) {
    const port = FIRST_LASTING_PORT + ((process.pid * 16 + lastingHandedOut++) % LASTING_PORTS);
    if ((await reserve(port)) && (await isFree(port))) return port;
  }
  throw new Error('no free port');
}

/** Returns whether a server can listen on the port right now. */
export function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}

/**
 * The size of `sun_path`. Node.js 20 pads an abstract name to this length, and later releases do
 * not, so tests on different releases see each other's reservations only if the names are padded.
 */
const SOCKET_NAME_BYTES = 108;
const RESERVED_PORTS = 64;
const reservations: Server[] = [];

/**
 * Reserves a port for this process, or returns false if another process holds it. The reservation
 * is an abstract socket named after the port. It lasts until the process exits or makes 64 more
 * reservations.
 */
function reserve(port: number): Promise<boolean> {
  const reservation = createServer().unref();
  return new Promise((resolve) => {
    reservation.once('error', () => resolve(false));
    reservation.listen(`\0dqlited-test-port-${port}`.padEnd(SOCKET_NAME_BYTES, '\0'), () => {
      reservations.push(reservation);
      if (reservations.length > RESERVED_PORTS) reservations.shift()?.close();
      resolve(true);
    });
  });
}
