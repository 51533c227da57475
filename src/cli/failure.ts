import { CommanderError } from 'commander';
import { ClientError, type ClientErrorCode } from '../../packages/client/src/errors.ts';
import { NoServerError } from '../../packages/client/src/leader.ts';
import { errorTable, isExpected, stackVariable, UsageError } from '../base/errors.ts';
import type { Terminal } from './output/terminal.ts';

/** The exit codes of all commands. */
export const exitCode = { done: 0, failed: 1, misused: 2 } as const;

/** What the user can do next, by the code of the error. Missing when the message of the error says it. */
const nextSteps: { readonly [code in ClientErrorCode]?: string } = {
  noLeader: 'check --servers, and `dqlited status` on each of them',
  connection: 'check that the server runs and that --servers names it',
  timeout: 'try again, or allow more time with --timeout',
  leadershipLost: 'the statement may have been executed: check the data before you repeat it',
  protocol: 'check that --servers names dqlite servers',
};

/** Both errors mean that the command has no certificate, or the wrong one. */
const certificateErrors = [errorTable.tlsNeeded.message, errorTable.certificateNeeded.message];
const nameCertificate =
  'name your certificate with --tls-dir, or use sudo on the machine of the server';

const isItRunning = 'is dqlited running there? --servers names other servers';

/** What a failed command prints, and its exit code. */
export interface Ending {
  /** One sentence with the next step. Undefined when the message is printed already. */
  readonly line: string | undefined;
  readonly code: number;
}

/** Explains the error of a command. Shows the stack of a bug only when the variable DQLITED_STACK is set. */
export function explain(error: unknown, environment: Terminal['environment']): Ending {
  if (error instanceof CommanderError) {
    // Commander has printed the message already.
    return { line: undefined, code: error.exitCode === 0 ? exitCode.done : exitCode.misused };
  }
  if (error instanceof UsageError) return { line: error.message, code: exitCode.misused };
  if (error instanceof ClientError) {
    const next = nextStep(error);
    const line = next === undefined ? error.message : `${error.message}; ${next}`;
    return { line, code: error.code === 'misuse' ? exitCode.misused : exitCode.failed };
  }
  const line = isExpected(error) ? expectedText(error) : bugText(error, environment);
  return { line, code: exitCode.failed };
}

function nextStep(error: ClientError): string | undefined {
  if (error instanceof NoServerError) return isItRunning;
  const lacksCertificate = certificateErrors.some((text) => error.message.startsWith(text));
  return lacksCertificate ? nameCertificate : nextSteps[error.code];
}

function expectedText({ code, message }: Error & { readonly code?: string }): string {
  return code === 'EACCES' ? `${message}; try again with sudo` : message;
}

function bugText(error: unknown, environment: Terminal['environment']): string {
  const line = `this is a bug of dqlited, please report it: ${error}`;
  if (!environment[stackVariable]) return `${line} (${stackVariable}=1 shows where it happened)`;
  return error instanceof Error ? `${line}\n${error.stack}` : line;
}
