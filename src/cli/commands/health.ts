import type { Command } from 'commander';
import { Failure } from '../../base/errors.ts';
import { toJson } from '../../base/json.ts';
import { askLocalServer, type LocalServerOptions, withLocalServer } from '../local-server.ts';
import { textTable } from '../output/table.ts';
import { print, type Terminal } from '../output/terminal.ts';
import { withJson } from '../shared-options.ts';

interface HealthOptions extends LocalServerOptions {
  readonly json?: boolean;
  readonly live?: boolean;
}

const TIMEOUT_MS = 5000;

/**
 * Adds `dqlited health`, whose exit code tells containers and scripts whether the server is ready.
 */
export function addHealthCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('health')
    .description(
      'check whether the local server is ready: it knows the leader, has applied the committed log, and serves its databases',
    )
    .option('--live', 'check only that the server responds, like /livez')
    .addHelpText(
      'after',
      `
The exit code is 0 if the server is ready, and 1 otherwise. The HTTP endpoint /readyz runs the same checks.

Examples:
  dqlited health
  dqlited health --live --timeout 1000`,
    );
  withJson(withLocalServer(command, TIMEOUT_MS)).action(async (options: HealthOptions) => {
    const health = await askLocalServer(options, terminal.environment, 'health');
    const rows = health.checks.map(({ name, ok, message }) => [name, ok ? 'ok' : 'NO', message]);
    await print(
      terminal,
      options.json ? `${toJson(health)}\n` : textTable(['CHECK', 'OK', 'STATE'], rows),
    );
    if (!health.ready && options.live !== true) throw new Failure('the server is not ready');
  });
}
