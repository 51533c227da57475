import { noParameters } from '../../../protocol/parameters.ts';
import { utf8Of } from '../../../runtime/slices/long-bytes.ts';
import { inSlices } from '../../../runtime/slices/time-slice.ts';
import { noNames } from '../../forwarding/bound-statement.ts';
import type { ClientSession } from '../../forwarding/client-session.ts';
import { isRetryableError, partlyCommitted } from '../../forwarding/outcomes.ts';
import { runSteps } from '../../forwarding/run-steps.ts';
import { noReader } from '../../forwarding/wire-session.ts';
import { Script } from '../body/script.ts';
import type { HeldMemory } from '../held-memory.ts';
import type { ResponseSize } from './response-size.ts';

/**
 * Runs the statements of a script in order until one fails, discarding their rows.
 * @throws the same errors as `ClientSession.run`
 */
export async function runScript(
  session: ClientSession,
  sql: string,
  memory: HeldMemory,
  size: ResponseSize,
): Promise<void> {
  const bytes = await inSlices(utf8Of(sql));
  memory.take(bytes.length);
  const script = await inSlices(Script.split(bytes, session.maxStatementBytes, memory));
  let committed = 0;
  const run = async (step: number): Promise<void> => {
    const { commits } = session;
    await session.run(script.sqlOf(step), noParameters, noReader);
    if (session.commits !== commits) committed = step + 1;
  };
  const forecast = {
    statementAt: (step: number) => ({ sql: script.sqlOf(step), values: [], named: noNames }),
    roomBytes: () => size.roomBytes,
  };
  try {
    await runSteps(session, { count: script.count, run, rewind: () => true, forecast });
  } catch (error) {
    throw committed > 0 && isRetryableError(error)
      ? partlyCommitted(committed, error.message)
      : error;
  } finally {
    memory.free(bytes.length);
  }
}
