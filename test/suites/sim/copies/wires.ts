import { Duplex } from 'node:stream';
import type { Random } from '../../../../src/base/random.ts';
import { introductionIn } from '../../../../src/cluster/peers/introduction.ts';
import { Framer } from '../../../../src/protocol/framer.ts';
import { decodeRequest } from '../../../../src/protocol/requests.ts';
import type { ServerProcess } from './server-process.ts';

const retransmitMs = 200;

/** A network that delivers to whichever process has an address at the time. */
export class Wires {
  readonly processes = new Map<string, ServerProcess>();
  /** The addresses on one side of a partition. */
  apart = new Set<string>();
  readonly #random: Random;
  readonly #ends = new Map<ServerProcess, (() => void)[]>();

  constructor(random: Random) {
    this.#random = random;
  }

  /** Frees a process's address, and breaks its connections. */
  died(process: ServerProcess): void {
    this.processes.delete(process.address);
    for (const end of this.#ends.get(process) ?? []) end();
    this.#ends.delete(process);
  }

  /** Runs `respond` on the process at `address`. Resolves to undefined if there is none in time. */
  ask<T>(from: ServerProcess, address: string, ms: number, respond: (to: ServerProcess) => T) {
    return new Promise<Awaited<T> | undefined>((resolve) => {
      const timer = from.clock.after(ms, () => resolve(undefined));
      const reply = (value: Awaited<T> | undefined) =>
        from.clock.after(this.#delayMs(), () => {
          timer.cancel();
          resolve(value);
        });
      if (this.#isCut(from.address, address)) return;
      const to = this.processes.get(address);
      if (to === undefined) reply(undefined);
      else to.clock.after(this.#delayMs(), async () => reply(await respond(to)));
    });
  }

  /** Returns whether something accepts connections at `address`, even a paused process. */
  listens(from: ServerProcess, address: string): boolean {
    return this.processes.has(address) && !this.#isCut(from.address, address);
  }

  dial(from: ServerProcess, address: string): Duplex {
    let send = (_bytes: Buffer | undefined): void => {};
    const client = new Duplex({
      read() {},
      write(bytes, _encoding, done) {
        send(Buffer.from(bytes));
        done();
      },
      destroy(error, done) {
        send(undefined);
        done(error);
      },
    });
    const reset = () => from.clock.after(this.#delayMs(), () => client.destroy(new Error('reset')));
    from.clock.after(this.#delayMs(), () => {
      const to = this.processes.get(address);
      if (client.destroyed || this.#isCut(from.address, address)) return;
      if (to === undefined) return void reset();
      send = this.#accept(from, to, reset);
      this.#ends.set(from, [...(this.#ends.get(from) ?? []), () => send(undefined)]);
      this.#ends.set(to, [...(this.#ends.get(to) ?? []), reset]);
      client.emit('connect');
    });
    return client;
  }

  /** Returns the function that sends bytes to `to`, or closes the connection. */
  #accept(from: ServerProcess, to: ServerProcess, reset: () => void) {
    const server = new Duplex({
      read() {},
      destroy(error, done) {
        reset();
        done(error);
      },
    });
    const underWay: (Buffer | undefined)[] = [];
    let isAdopted = false;
    const deliver = (): void => {
      if (this.#isCut(from.address, to.address)) return void to.clock.after(retransmitMs, deliver);
      for (const bytes of underWay.splice(0)) {
        if (bytes === undefined) server.destroy();
        else if (isAdopted) server.push(bytes);
        else {
          // A link's first write begins with the whole CONNECT request.
          isAdopted = true;
          const framer = new Framer(4096);
          framer.push(bytes);
          framer.handshake();
          const sender = introductionIn(decodeRequest(framer.next()), undefined);
          to.node.adopt(server, sender, framer.takeRest());
        }
      }
    };
    return (bytes: Buffer | undefined): void => {
      if (underWay.push(bytes) === 1) to.clock.after(this.#delayMs(), deliver);
    };
  }

  #isCut(a: string, b: string): boolean {
    return this.apart.has(a) !== this.apart.has(b);
  }

  #delayMs(): number {
    return this.#random.int(1, 8);
  }
}
