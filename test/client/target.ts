import type { Test } from 'tap';
import { daemonFor } from '../support/daemon.ts';
import { textSetting } from '../support/settings.ts';

/** Set by test/suites/relay, which repeats the client's tests behind a load balancer. */
export const givenUrl = textSetting('TEST_DATABASE_URL', '');

/** Returns the URL of an empty database, by default on a new server. */
export async function databaseUrl(t: Test): Promise<string> {
  return givenUrl || `dqlite://${(await daemonFor(t)).address}/app`;
}
