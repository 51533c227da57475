import { createServer, type Server } from 'node:net';

/**
 * The first port of each of the two ranges from which `freePort` allocates loopback ports for test
 * servers. Test files run concurrently, and `reserve` keeps two of them from getting the same port.
 */

const freePorts = [21000, 21600];
const portsPerRange = 100;
const firstLastingPort = 21_700;
/**
 * The number of ports in the range of `lastingPort`, 21700 to 21879. The ports from 21880 up are
 * reserved for the clusters of test/suites/mixed.
 */
const lastingPorts = 180;
let freeHandedOut = 0;
let lastingHandedOut = 0;

/** Returns an unused port below the kernel's ephemeral port range. */
export async function freePort(): Promise<number> {
  for (let i = 0; i < freePorts.length * portsPerRange; i++) {
    const at = (process.pid + freeHandedOut++) % (freePorts.length * portsPerRange);
    const first = freePorts[Math.floor(at / portsPerRange)] ?? 0;
    const port = first + (at % portsPerRange);
    if ((await reserve(port)) && (await isFree(port))) return port;
  }
  throw new Error('no free port');
}

/**
 * Returns a free port for a server that will be restarted. It comes from a range that `freePort`
 * does not use, so that no other test takes it while the server is down.
 */
export async function lastingPort(): Promise<number> {
  for (let i = 0; i < lastingPorts; i++) {
    const port = firstLastingPort + ((process.pid * 16 + lastingHandedOut++) % lastingPorts);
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
const socketNameBytes = 108;
const reservedPorts = 64;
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
    reservation.listen(`\0dqlited-test-port-${port}`.padEnd(socketNameBytes, '\0'), () => {
      reservations.push(reservation);
      if (reservations.length > reservedPorts) reservations.shift()?.close();
      resolve(true);
    });
  });
}
