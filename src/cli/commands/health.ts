import type { Command } from 'commander';
import { Failure } from '../../base/errors.ts';
import { toJson } from '../../base/json.ts';
import { mergedItems, serverTable } from '../output/server-table.ts';
import { print, type Terminal } from '../output/terminal.ts';
import {
  allReplies,
  type RunningServerOptions,
  selectedServers,
  withRunningServer,
} from '../running-server.ts';
import { withJson } from '../shared-options.ts';

interface HealthOptions extends RunningServerOptions {
  readonly json?: boolean;
  readonly live?: boolean;
}

const timeoutMs = 5000;

/**
 * Adds `dqlited health`, whose exit code tells containers and scripts whether the server is ready.
 */
export function addHealthCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('health')
    .description('test whether a server is ready, for scripts and probes')
    .option('--live', 'check only that the server responds, like /livez')
    .addHelpText(
      'after',
      `
A server is ready if it reaches the leader, has applied the committed log, and serves its databases. The exit code
is 0 if every selected server is ready, and 1 otherwise. The HTTP endpoint /readyz runs the same checks.

Examples:
  dqlited health
  dqlited health --live --timeout 1000`,
    );
  withJson(withRunningServer(command, timeoutMs)).action(async (options: HealthOptions) => {
    const servers = await selectedServers(options, terminal.environment);
    const { failures, replies } = await allReplies(servers, (server) =>
      server.ask('health', options.live === true),
    );
    const checks = mergedItems([
      ...replies.map(({ server, value }) => ({ server, value: value.checks })),
      ...failures.map(({ server, value: { message } }) => ({
        server,
        value: [{ name: 'responds', ok: false, message }],
      })),
    ]);
    const ready = failures.length === 0 && replies.every(({ value }) => value.ready);
    const table = serverTable(['CHECK', 'OK', 'STATE'], checks, ({ name, ok, message }) => [
      name,
      ok ? 'ok' : 'NO',
      message,
    ]);
    await print(terminal, options.json ? `${toJson({ ready, checks })}\n` : table);
    if (failures.length > 0) throw new Failure('not every server responds');
    if (ready || options.live === true) return;
    throw new Failure(servers.length > 1 ? 'not every server is ready' : 'the server is not ready');
  });
}
