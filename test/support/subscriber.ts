import { once } from 'node:events';
import { type IncomingMessage, type RequestOptions, request } from 'node:http';
import { createInterface } from 'node:readline';
import type { Test } from 'tap';
import { until } from './until.ts';

/** A subscription over plain HTTP, which keeps all lines. */
export class Subscriber {
  readonly answer: IncomingMessage;
  /** Also the empty ones. */
  readonly all: string[] = [];
  isEnded = false;

  /** Resolves when the head of the answer has come. With a body it is a POST. The end of the test closes the connection. */
  static async open(t: Test, url: string, body?: unknown, options: RequestOptions = {}) {
    const sent = request(url, { method: body ? 'POST' : 'GET', agent: false, ...options });
    t.teardown(() => sent.destroy());
    sent.end(typeof body === 'object' ? JSON.stringify(body) : body);
    const [answer] = await once(sent, 'response');
    sent.on('error', () => {});
    return new Subscriber(answer);
  }

  private constructor(answer: IncomingMessage) {
    this.answer = answer;
    const lines = createInterface({ input: answer });
    lines.on('line', (line) => this.all.push(line)).on('error', () => {});
    answer.on('close', () => {
      this.isEnded = true;
    });
  }

  get lines(): string[] {
    return this.all.filter((line) => line !== '');
  }

  /** Waits until the last line is this one. */
  until(wanted: string | RegExp): Promise<void> {
    const fits = (line = '') => (typeof wanted === 'string' ? line === wanted : wanted.test(line));
    return until(
      () => fits(this.lines.at(-1)),
      () => `${wanted} after ${this.lines.slice(-3).join(' ').slice(0, 500)}`,
    );
  }

  /** The code of the error in the last line, when the answer has ended. */
  async ending(): Promise<string | undefined> {
    await until(
      () => this.isEnded,
      () => `the end after ${this.lines.at(-1)}`,
    );
    return /"code":"(\w+)"/.exec(this.lines.at(-1) ?? '')?.[1];
  }
}

/** The value of a metric. @param name with its labels */
export async function metricOf(address: string, name: string): Promise<number> {
  const body = await (await fetch(`http://${address}/metrics`)).text();
  const line = body.split('\n').find((one) => one.startsWith(`${name} `));
  return Number(line?.slice(name.length));
}
