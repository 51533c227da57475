/**
 * The entry point of a demo server's process. It runs `dqlited start`, and exits when the demo
 * does.
 *
 * Usage: node server-worker.cjs DIRECTORY start [FLAG...]
 *
 * This process's stdin is a pipe whose other end the demo holds. The kernel closes that end no
 * matter how the demo exits, even on `kill -9`. This process then removes DIRECTORY, which holds
 * the demo's data, and exits.
 */
import { rmSync } from 'node:fs';
import process from 'node:process';
import { main } from '../main.ts';

const [directory = '', ...args] = process.argv.slice(2);

function endWithDemo(): void {
  try {
    // Retry, because another demo server may be writing to the directory or removing the same
    // files.
    rmSync(directory, { recursive: true, force: true, maxRetries: 10, retryDelay: 10 });
  } finally {
    process.kill(process.pid, 'SIGKILL');
  }
}

process.stdin.once('end', endWithDemo).once('error', endWithDemo).resume().unref();
void main(args);
