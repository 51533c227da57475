import { once } from 'node:events';
import { request } from 'node:http';
import { dqlited } from '../../support/command-line.ts';
import { until } from '../../support/until.ts';
import { ask } from '../../support/web-client.ts';

/** A connection to a feed that uses only Node's HTTP client. */
export class Subscriber {
  /** The raw lines received. */
  texts = [];
  status = 0;
  hasEnded = false;
  response;

  /** @param path such as `app/changes?tables=t` */
  static async open(address, path, headers = {}) {
    const subscriber = new Subscriber();
    const sent = request(`http://${address}/${path}`, { agent: false, headers }).end();
    const [response] = await once(sent, 'response');
    sent.on('error', () => {});
    subscriber.response = response;
    subscriber.status = response.statusCode;
    response.on('close', () => {
      subscriber.hasEnded = true;
    });
    let rest = '';
    response.setEncoding('utf8').on('data', (chunk) => {
      const pieces = chunk.split('\n');
      pieces[0] = rest + pieces[0];
      rest = pieces.pop();
      subscriber.texts.push(...pieces);
    });
    response.on('error', () => {});
    return subscriber;
  }

  get lines() {
    return this.texts.map((text) => JSON.parse(text));
  }

  get changes() {
    return this.lines.flatMap(({ changes = [] }) => changes);
  }

  get cursor() {
    return this.lines.findLast(({ cursor }) => cursor !== undefined)?.cursor;
  }

  /** Waits for a line that contains `text`. */
  async until(text) {
    const found = () => this.texts.some((line) => line.includes(text));
    await until(
      () => found() || this.hasEnded,
      () => `a line with ${text}`,
    );
    if (!found()) throw new Error(`the feed has ended without ${text}: ${this.texts.at(-1)}`);
    return this;
  }

  close() {
    this.response.destroy();
  }
}

/**
 * Reads a database's change feed from `cursor` up to the line that contains the text `last`, and
 * returns the lines that have changes. Retries while the server is not ready.
 */
export async function linesAfter(address, database, cursor, last) {
  let subscriber: Subscriber;
  await until(
    async () => {
      subscriber = await Subscriber.open(address, `${database}/changes?after=${cursor}`);
      return subscriber.status !== 503;
    },
    () => `${address} serves its feed`,
  );
  await subscriber.until(last);
  subscriber.close();
  return subscriber.texts.filter((text) => !text.endsWith('"changes":[]}'));
}

/** Returns a feed's current cursor. */
export async function cursorNow(address, database) {
  const subscriber = await Subscriber.open(address, `${database}/changes`);
  await subscriber.until('"cursor"');
  subscriber.close();
  return subscriber.cursor;
}

export async function sql(address, database, body) {
  const response = await ask(`http://${address}/${database}`, { body });
  if (response.status !== 200) throw new Error(`${body}: ${response.body}`);
}

export async function command(address, ...args) {
  const { code, err } = await dqlited([...args, '-s', address]);
  if (code !== 0) throw new Error(`${args.join(' ')}: ${err}`);
}

export function switchFeed(address, database, value = 'on') {
  return command(address, 'database', 'set', database, 'changes', value);
}
