import t from 'tap';
import { describeResponse } from '../suites/compat/describe.ts';
import { intended } from '../suites/compat/intended-differences.ts';
import {
  type Recorded,
  recordedAddress,
  recording,
  substituted,
} from '../suites/compat/recordings.ts';
import type { Comparison } from '../suites/compat/replay.ts';
import { selfAddress } from '../support/fake-consensus.ts';
import { decodeRows } from '../support/wire-rows.ts';
import { Client, Harness } from './harness.ts';

const files = ['01-handshake', '02-session', '03-types', '04-batches', '05-errors', '07-busy-tx'];

/** Skip the requests that Raft handles, because Raft is faked here. */
const membership = /^(add|assign|promote|remove|transfer)\b/;

for (const file of files) {
  t.test(`${file}: the responses are those of C dqlite 1.18.6`, async (t) => {
    const events = recording('master-1.18.6', file).filter(({ name }) => !membership.test(name));
    const { compared, differences } = await replay(events);
    t.ok(compared > 0);
    t.same(
      differences.filter((one) => intended(file, one) === undefined),
      [],
    );
  });
}

async function replay(events: readonly Recorded[]) {
  const harness = new Harness({ limits: { busyTimeoutMs: 300 } });
  const recorded = recordedAddress(events) ?? '';
  const clients = new Map<string, Client>();
  const differences: Comparison[] = [];
  let compared = 0;
  for (const { direction, connection, bytes, name, note } of events) {
    let client = clients.get(connection);
    if (client === undefined) {
      client = new Client(harness);
      clients.set(connection, client);
    }
    if (direction === 'c2s') {
      if (bytes.length > 0) client.send(bytes);
      else client.session.close();
      await harness.settle();
      continue;
    }
    if (bytes.length === 0) {
      if (note.startsWith('SERVER CLOSED') && !client.closed) {
        const instead = client.messages.shift();
        const actual = instead === undefined ? 'not closed' : described(instead);
        differences.push(difference(name, connection, 'connection closed', actual));
      }
      compared++;
      continue;
    }
    if (client.messages.length === 0) await harness.advance(400);
    const response = client.messages.shift();
    const expected = recorded === '' ? bytes : readdressed(bytes, recorded);
    compared++;
    if (response !== undefined && same(expected, response)) continue;
    const shown = response === undefined ? 'nothing' : described(response);
    differences.push(difference(name, connection, described(expected), shown));
  }
  return { compared, differences };
}

function difference(
  name: string,
  connection: string,
  recorded: string,
  actual: string,
): Comparison {
  return { case: name, connection, equal: false, recorded, actual, cutShort: false };
}

function described(message: Buffer): string {
  return describeResponse({ kind: 'message', bytes: message });
}

function readdressed(bytes: Buffer, from: string): Buffer {
  return substituted(bytes, from, selfAddress.padEnd(from.length, '\0'));
}

function same(expected: Buffer, actual: Buffer): boolean {
  return masked(expected).equals(masked(actual));
}

function masked(message: Buffer): Buffer {
  const type = message.readUInt8(4);
  if (type === 9) return message.subarray(0, 40);
  if (type !== 7) return message;
  const copy = Buffer.from(message);
  const body = copy.subarray(8);
  for (const [from, to] of decodeRows(body).paddings) body.fill(0, from, to);
  return copy;
}
