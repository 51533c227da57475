import { type IncomingMessage, maxHeaderSize } from 'node:http';
import type { Socket } from 'node:net';
import { malformed } from './http-error.ts';
import { headTooLarge } from './malformed-request.ts';
import type { RequestQueue } from './request-queue.ts';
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

type ParsedSocket = Socket & { parser?: Parser | null };
type Check = (result: number | Error, bytes?: Buffer) => void;

const checks = new WeakMap<Parser, Check>();

/**
 * Tells `requests` about input that `node:http` silently discards after a declined upgrade. Node
 * skips the rest of that read, and with it any pipelined requests. It also ignores all parse errors
 * until the head of another request is complete. Returns false if this Node.js release doesn't let
 * the parser be watched.
 * @param socket a socket that has just been passed to `node:http`
 */
export function watchDroppedInput(socket: ParsedSocket, requests: RequestQueue): boolean {
  const { parser } = socket;
  if (!parser || !isKnown(parser)) return false;
  const check = checkFor(socket, parser, requests);
  checks.set(parser, check);
  socket.once('close', () => checks.get(parser) === check && checks.delete(parser));
  // Node either passes the socket's data to `execute`, or lets the parser read the socket directly.
  parser.execute = execute;
  const { kOnExecute } = parser.constructor;
  const onExecute = parser[kOnExecute];
  parser[kOnExecute] = (result) => {
    check(result);
    onExecute?.(result);
  };
  return true;
}

function isKnown(parser: Parser): boolean {
  const methods = [parser.execute, parser.getCurrentBuffer, parser[parser.constructor.kOnExecute]];
  return 'incoming' in parser && methods.every((method) => typeof method === 'function');
}

function execute(this: Parser, bytes: Buffer): number | Error {
  const result = (Object.getPrototypeOf(this) as Parser).execute.call(this, bytes);
  checks.get(this)?.(result, bytes);
  return result;
}

function checkFor(socket: ParsedSocket, parser: Parser, requests: RequestQueue): Check {
  /** The latest request, if it offered an upgrade that was declined. */
  let declined: IncomingMessage | undefined;
  /** The bytes received since the end of that request. Undefined until its end. */
  let laterBytes: number | undefined;
  return (result, bytes) => {
    // Parsers are pooled, so this one may have moved on to another connection.
    if (socket.parser !== parser) return;
    const { incoming } = parser;
    if (incoming && incoming !== declined) {
      declined = isDeclinedUpgrade(incoming) ? incoming : undefined;
      laterBytes = undefined;
    }
    if (declined === undefined || typeof result !== 'number') return;
    const { length } = bytes ?? parser.getCurrentBuffer();
    if (laterBytes !== undefined) laterBytes += length;
    else if (declined.complete) laterBytes = 0;
    if (result === length) return;
    if (laterBytes === 0) requests.addEnd();
    else if ((laterBytes ?? 0) >= maxHeaderSize) requests.addParseError(headTooLarge());
    else requests.addParseError(malformed('the request is not valid HTTP'));
  };
}
