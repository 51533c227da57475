import { pino } from 'pino';
import { isExpected, stackVariable } from '../../base/errors.ts';
import { escapedLines } from '../../base/terminal-text.ts';
import type { Settings } from '../settings/options.ts';
import { ServerLog } from './server-log.ts';

/** How many bytes of log lines may wait to be written. Further lines are dropped. */
const MAX_WAITING_BYTES = 1024 ** 2;

/**
 * The log of the server, on stderr. A terminal gets readable text, a file or a pipe gets JSON lines. On a terminal there are
 * no colours if NO_COLOR is set, and no stacks unless DQLITED_STACK is set.
 */
export async function createLogger(
  level: Settings['logLevel'],
  environment: Readonly<Record<string, string | undefined>>,
): Promise<ServerLog> {
  // Written synchronously, so that the line with the reason is out before the process ends.
  const stderr = pino.destination({ dest: 2, sync: true, maxLength: MAX_WAITING_BYTES });
  // An `error` event without a listener would end the server, for example when the terminal was closed or the disk is full.
  stderr.on('error', () => {});
  const isTerminal = process.stderr.isTTY === true;
  const hidesStacks = isTerminal && !environment[stackVariable];
  const target = pino(
    {
      level,
      base: null,
      timestamp: pino.stdTimeFunctions.isoTime,
      serializers: { err: hidesStacks ? String : errorFields },
    },
    isTerminal ? await readable(stderr, !environment.NO_COLOR) : stderr,
  );
  return new ServerLog(target);
}

/** Turns JSON lines into readable text. Loads `pino-pretty` only when it is needed, because it makes the start slower. */
async function readable(
  target: pino.DestinationStream,
  colorize: boolean,
): Promise<pino.DestinationStream> {
  const { prettyFactory } = await import('pino-pretty');
  const pretty = prettyFactory({ colorize, translateTime: 'HH:MM:ss.l', singleLine: true });
  return { write: (line) => target.write(pretty(withSafeTexts(line))) };
}

/** The line without control characters. Texts from clients and other servers could otherwise control the terminal. */
function withSafeTexts(line: string): string {
  const safe = (_: string, value: unknown): unknown =>
    typeof value === 'string' ? escapedLines(value) : value;
  return `${JSON.stringify(JSON.parse(line, safe))}\n`;
}

/** The fields of an error in the log. An expected error has no stack: a stack helps only with bugs of dqlited. */
function errorFields(error: unknown): unknown {
  if (isExpected(error)) return { code: error.code, message: error.message };
  return error instanceof Error ? pino.stdSerializers.err(error) : error;
}
