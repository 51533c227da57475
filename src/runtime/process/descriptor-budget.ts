import { closeSync, openSync } from 'node:fs';
import { devNull } from 'node:os';
import { system } from '../native/system.ts';

/** The number of descriptors that new clients cannot take, unless the limit is very low. */
const maxReserve = 256;
/** An operator can change the limit of a running process, so it is cached for only this long. */
const limitKeptMs = 1000;

/**
 * Keeps clients from using up the process's file descriptors. New clients are refused once only the
 * reserve is left. A quarter of the reserve is for connections that may turn out to be from peers or
 * operators, a quarter for forwarding the requests of earlier clients, and the rest for files.
 *
 * Nothing needs to be counted. The kernel always assigns the lowest free number, so the number of a
 * new descriptor shows how many are in use, on all threads and in an embedding application too.
 */
export class DescriptorBudget {
  #limit = 0;
  #readAt = Number.NEGATIVE_INFINITY;

  /** The process's limit on open files. */
  get limit(): number {
    if (performance.now() - this.#readAt > limitKeptMs) {
      this.#limit = system.maxDescriptors() ?? (this.#limit || Number.POSITIVE_INFINITY);
      this.#readAt = performance.now();
    }
    return this.#limit;
  }

  /** How many connections each of a server's two ports may hold while new clients are refused. */
  get maxSurplus(): number {
    return this.#reserve() / 8;
  }

  /** Estimates how many clients can be served, leaving as much as the reserve for the server itself. */
  get maxClients(): number {
    return this.limit - 2 * this.#reserve();
  }

  /** Returns whether a new client may be served. */
  admitsClient(): boolean {
    return this.#hasFree(this.#reserve());
  }

  /** Returns whether a connection to another server may be opened on behalf of a client. */
  admitsForwarding(): boolean {
    return this.#hasFree(this.#reserve() / 2);
  }

  #reserve(): number {
    return Math.min(maxReserve, this.limit / 3);
  }

  #hasFree(count: number): boolean {
    try {
      const lowestFree = openSync(devNull, 'r');
      closeSync(lowestFree);
      return this.limit - lowestFree >= count;
    } catch (error) {
      return !['EMFILE', 'ENFILE'].includes((error as NodeJS.ErrnoException).code ?? '');
    }
  }
}
