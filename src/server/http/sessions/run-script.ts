import { statementsOf } from '../../../base/sql-statements.ts';
import { noParameters } from '../../../protocol/parameters.ts';
import type { ClientSession } from './client-session.ts';
import { invitesRepetition, partlyCommitted } from './outcomes.ts';
import { runSteps } from './run-steps.ts';
import { noReader } from './wire-session.ts';

/** Runs all statements of a text, one after the other, until one fails. Their rows are dropped. @throws as `ClientSession.run` */
export async function runScript(session: ClientSession, sql: string): Promise<void> {
  const statements = statementsOf(sql);
  let committed = 0;
  const run = async (step: number): Promise<void> => {
    const { commits } = session;
    await session.run(statements[step] ?? '', noParameters, noReader);
    if (session.commits !== commits) committed = step + 1;
  };
  try {
    await runSteps(session, { count: statements.length, run, rewind: () => true });
  } catch (error) {
    throw committed > 0 && invitesRepetition(error)
      ? partlyCommitted(committed, error.message)
      : error;
  }
}
