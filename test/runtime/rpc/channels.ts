import { MessageChannel } from 'node:worker_threads';
import type { Test } from 'tap';
import type { Clock } from '../../../src/base/clock.ts';
import { nodeClock } from '../../../src/runtime/process/node-clock.ts';
import { Channel } from '../../../src/runtime/rpc/channel.ts';

/** Returns both ends of a channel over Node's message ports. */
export function connectedChannels(t: Test): [Channel, Channel] {
  const { port1, port2 } = new MessageChannel();
  t.teardown(() => port1.close());
  return [new Channel(port1, nodeClock), new Channel(port2, nodeClock)];
}

/** Returns both ends of a channel that delivers each batch synchronously. */
export function instantChannels(clock: Clock): [Channel, Channel] {
  const receivers: ((batch: unknown) => void)[] = [];
  const endAt = (at: number): Channel =>
    new Channel(
      {
        postMessage: (batch, moves) =>
          receivers[1 - at]?.(structuredClone(batch, { transfer: [...moves] })),
        on: (_event, receive) => receivers.push(receive),
      },
      clock,
    );
  return [endAt(0), endAt(1)];
}
