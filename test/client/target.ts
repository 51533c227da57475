import { textSetting } from '../support/settings.ts';
import { sharedDaemon } from '../support/shared-servers.ts';

/** Set by test/suites/relay, which repeats the client's tests behind a load balancer. */
export const givenUrl = textSetting('TEST_DATABASE_URL', '');

/** Returns the URL of an empty database, by default on the shared server. */
export async function databaseUrl(): Promise<string> {
  return givenUrl || `dqlite://${(await sharedDaemon()).address}/app`;
}
