import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { isDeclinedUpgrade } from './upgrade.ts';

/** The parser that `node:http` attaches to a socket. It is not a public API. */
interface Parser {
  [callback: number]: ((result: number | Error) => void) | undefined;
  readonly constructor: { readonly kOnExecute: number };
  readonly incoming: IncomingMessage | null;
  /** Returns the number of bytes parsed. */
  execute(bytes: Buffer): number | Error;
  getCurrentBuffer(): Buffer;
}

const droppedEvent = 'inputDropped';

/**
 * Calls `listener` if `node:http` discards input. Its parser stops after any request that offers an
 * upgrade. If the offer is declined, Node silently skips the rest of that read, and with it any
 * pipelined requests.
 * @param socket a socket that has just been passed to `node:http`
 */
export function onDroppedInput(socket: Socket, listener: () => void): void {
  const { parser } = socket as Socket & { parser?: Parser };
  if (!parser) return;
  socket.once(droppedEvent, listener);
  // Node either passes the socket's data to `execute`, or lets the parser read the socket directly.
  parser.execute = execute;
  const { kOnExecute } = parser.constructor;
  const onExecute = parser[kOnExecute];
  parser[kOnExecute] = (result) => {
    check(parser, result, undefined);
    onExecute?.(result);
  };
}

/** Parsers are pooled, so this must be harmless on whichever connection uses the parser next. */
function execute(this: Parser, bytes: Buffer): number | Error {
  const result = (Object.getPrototypeOf(this) as Parser).execute.call(this, bytes);
  check(this, result, bytes);
  return result;
}

function check(parser: Parser, result: number | Error, bytes: Buffer | undefined): void {
  const request = parser.incoming;
  if (typeof result !== 'number' || !request || !isDeclinedUpgrade(request)) return;
  if (result < (bytes ?? parser.getCurrentBuffer()).length) request.socket.emit(droppedEvent);
}
