/**
 * Requests a database dump from a server and discards it. isolation.ts runs this as a worker
 * thread.
 */
import { createConnection } from 'node:net';
import { setPriority } from 'node:os';
import { workerData } from 'node:worker_threads';

setPriority(0);
const socket = createConnection(workerData.port, '127.0.0.1');
socket.write(workerData.question);
let left;
for await (const bytes of socket) {
  left = (left ?? 8 + 8 * bytes.readUInt32LE(0)) - bytes.length;
  if (left <= 0) break;
}
