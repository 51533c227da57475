import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { RequestMessage } from '../../src/client/index.ts';

/** A statement for a migration, after which `atGate` holds the command. */
export const gate = "SELECT 'gate';";

/** Calls `act` the first time that a command in this process has run `gate`. The command waits for it. */
export function atGate(act: () => void): void {
  const onRequest = (message: unknown): void => {
    if (!String((message as RequestMessage).sql).includes(gate)) return;
    unsubscribe('dqlited:request', onRequest);
    act();
  };
  subscribe('dqlited:request', onRequest);
}
