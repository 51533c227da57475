import { pino } from 'pino';
import { isExpected, stackVariable } from '../base/errors.ts';
import { escapedLines } from '../base/terminal-text.ts';
import { localTimeOfDay } from '../runtime/process/local-zone.ts';
import { standardError } from '../runtime/process/standard-streams.ts';
import type { Settings } from '../settings/options.ts';
import { ServerLog } from './server-log.ts';

/**
 * Creates the server's logger, which writes readable text if stderr is a terminal, and JSON lines
 * otherwise. On a terminal, NO_COLOR disables colors, and stack traces are hidden unless
 * DQLITED_STACK is set.
 */
export async function createLogger(
  level: Settings['logLevel'],
  environment: Readonly<Record<string, string | undefined>>,
): Promise<ServerLog> {
  const isTerminal = process.stderr.isTTY === true;
  const hidesStacks = isTerminal && !environment[stackVariable];
  const target = pino(
    {
      level,
      base: null,
      timestamp: pino.stdTimeFunctions.isoTime,
      serializers: { err: hidesStacks ? errorText : errorFields },
    },
    isTerminal ? await readable(standardError, !environment.NO_COLOR) : standardError,
  );
  return new ServerLog(target);
}

/**
 * Converts JSON lines to readable text. `pino-pretty` is imported on demand, because it slows down
 * startup.
 */
async function readable(
  target: pino.DestinationStream,
  colorize: boolean,
): Promise<pino.DestinationStream> {
  // In the bundle, a CommonJS package that is imported on demand has only a default export.
  const { prettyFactory } = (await import('pino-pretty')).default;
  const time = (iso: unknown): string => `[${localTimeOfDay(Date.parse(String(iso)))}]`;
  const pretty = prettyFactory({
    colorize,
    translateTime: false,
    singleLine: true,
    customPrettifiers: { time },
  });
  return { write: (line) => target.write(pretty(withSafeTexts(line))) };
}

/**
 * Escapes control characters, so that strings from clients and other servers cannot manipulate the
 * terminal.
 */
function withSafeTexts(line: string): string {
  const safe = (_: string, value: unknown): unknown =>
    typeof value === 'string' ? escapedLines(value) : value;
  return `${JSON.stringify(JSON.parse(line, safe))}\n`;
}

/** Another thread passes an expected error as its fields. */
function errorText(error: unknown): string {
  const isFields = error instanceof Object && !(error instanceof Error) && 'message' in error;
  return String(isFields ? error.message : error);
}

/**
 * Serializes an error for the log. Expected errors get no stack trace, which only helps with bugs
 * in dqlited.
 */
function errorFields(error: unknown): unknown {
  if (isExpected(error)) return { code: error.code, message: error.message };
  return error instanceof Error ? pino.stdSerializers.err(error) : error;
}
