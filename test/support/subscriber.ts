import { once } from 'node:events';
import { type IncomingMessage, type RequestOptions, request } from 'node:http';
import { createInterface } from 'node:readline';
import type { Test } from 'tap';
import { until } from './until.ts';

/** A plain HTTP subscription that records every line. */
export class Subscriber {
  readonly response: IncomingMessage;
  /** All lines received, including empty ones. */
  readonly all: string[] = [];
  isEnded = false;

  /**
   * Subscribes, and resolves once the response headers arrive. Uses POST if there is a body. The
   * connection is closed when the test ends.
   */
  static async open(
    t: Pick<Test, 'teardown'>,
    url: string,
    body?: unknown,
    options: RequestOptions = {},
  ) {
    const sent = request(url, { method: body ? 'POST' : 'GET', agent: false, ...options });
    t.teardown(() => sent.destroy());
    sent.end(typeof body === 'object' ? JSON.stringify(body) : body);
    const [response] = await once(sent, 'response');
    sent.on('error', () => {});
    return new Subscriber(response);
  }

  private constructor(response: IncomingMessage) {
    this.response = response;
    const lines = createInterface({ input: response });
    lines.on('line', (line) => this.all.push(line)).on('error', () => {});
    response.on('close', () => {
      this.isEnded = true;
    });
  }

  get lines(): string[] {
    return this.all.filter((line) => line !== '');
  }

  /** Waits until the last line matches `wanted`. */
  until(wanted: string | RegExp): Promise<void> {
    const fits = (line = '') => (typeof wanted === 'string' ? line === wanted : wanted.test(line));
    return until(
      () => fits(this.lines.at(-1)),
      () => `${wanted} after ${this.lines.slice(-3).join(' ').slice(0, 500)}`,
    );
  }

  /** Waits for the response to end, and returns the error code in its last line. */
  async ending(): Promise<string | undefined> {
    await until(
      () => this.isEnded,
      () => `the end after ${this.lines.at(-1)}`,
    );
    return /"code":"(\w+)"/.exec(this.lines.at(-1) ?? '')?.[1];
  }
}

/**
 * Returns the value of a metric.
 * @param name the metric's name, including its labels
 */
export async function metricOf(address: string, name: string): Promise<number> {
  const body = await (await fetch(`http://${address}/metrics`)).text();
  const line = body.split('\n').find((one) => one.startsWith(`${name} `));
  return Number(line?.slice(name.length));
}
