import { CommanderError } from 'commander';
import { isExpected, stackVariable, UsageError } from '../base/errors.ts';
import { missingSqlHint } from '../base/missing-sql.ts';
import { ClientError, type ClientErrorCode, isServerError } from '../wire/client-error.ts';
import { NoServerError } from '../wire/leader.ts';
import type { Terminal } from './output/terminal.ts';

/** Introduces an error that no command expects. */
export const bugNotice = 'this is a bug in dqlited, please report it';

/** The exit codes of all commands. */
export const exitCode = { done: 0, failed: 1, misused: 2 } as const;

/** Advice for the user, by error code. Codes whose messages already include advice are omitted. */
const nextSteps: { readonly [code in ClientErrorCode]?: string } = {
  noLeader: 'check --servers, and `dqlited status` on each of them',
  connection: 'check that the server is running and that --servers names it',
  timeout: 'try again, or allow more time with --timeout',
  leadershipLost: 'the statement may have been executed: check the data before you retry it',
  protocol: 'check that --servers names dqlite servers',
};

/** The advice if the command has no certificate, or the wrong one. */
const nameCertificate =
  'name your certificate with --tls-dir, or use sudo on the machine of the server; with --auth-token, --tls-ca is enough';

const isItRunning = 'is dqlited running there? --servers names other servers';

/** Ends a command, without a message, with the exit code of a program that it has run. */
export class ProgramExit extends Error {
  readonly exitCode: number;

  constructor(code: number) {
    super(`the program exited with code ${code}`);
    this.exitCode = code;
  }
}

/** The message and exit code of a failed command. */
export interface Ending {
  /**
   * A one-sentence message that includes what to do next. Undefined if the error was already
   * printed.
   */
  readonly line: string | undefined;
  readonly code: number;
}

/**
 * Explains a command's error to the user. A bug's stack trace is shown only if DQLITED_STACK is
 * set.
 */
export function explain(error: unknown, environment: Terminal['environment']): Ending {
  if (error instanceof CommanderError) {
    // Commander has already printed the message.
    return { line: undefined, code: error.exitCode === 0 ? exitCode.done : exitCode.misused };
  }
  if (error instanceof ProgramExit) return { line: undefined, code: error.exitCode };
  if (error instanceof UsageError) return { line: error.message, code: exitCode.misused };
  if (error instanceof ClientError) {
    const next = nextStep(error);
    const line =
      next === undefined
        ? error.message + missingSqlHint(error.message)
        : `${error.message}; ${next}`;
    return { line, code: error.code === 'misuse' ? exitCode.misused : exitCode.failed };
  }
  const line = isExpected(error) ? expectedText(error) : bugText(error, environment);
  return { line, code: exitCode.failed };
}

function nextStep(error: ClientError): string | undefined {
  if (error instanceof NoServerError) return isItRunning;
  const lacksCertificate = isServerError(error, 'tlsNeeded', 'certificateNeeded');
  return lacksCertificate ? nameCertificate : nextSteps[error.code];
}

function expectedText({ code, message }: Error & { readonly code?: string }): string {
  return code === 'EACCES' ? `${message}; try again with sudo` : message;
}

function bugText(error: unknown, environment: Terminal['environment']): string {
  const line = `${bugNotice}: ${error}`;
  if (!environment[stackVariable]) return `${line} (${stackVariable}=1 shows where it happened)`;
  return error instanceof Error ? `${line}\n${error.stack}` : line;
}
