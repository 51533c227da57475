import type { Command } from 'commander';
import { targetOf } from '../../admin/offline/whole-file.ts';
import { follow } from '../../follow/follow.ts';
import { serviceManager } from '../../runtime/process/service-manager.ts';
import { ServerList } from '../../wire/leader.ts';
import { ProgressBar } from '../output/progress.ts';
import { say, type Terminal } from '../output/terminal.ts';
import { parsePath, type ServersOptions, withServers } from '../shared-options.ts';

const timeoutMs = 10_000;

/** Adds `dqlited follow DB FILE`, which keeps a local SQLite file current. */
export function addFollowCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('follow')
    .description('keep a read-only SQLite file current with a database')
    .argument('<database>', 'name of the database')
    .argument('<file>', 'the file to create, or to resume', parsePath)
    .addHelpText(
      'after',
      `
The command prints "ready" once the file is current, and runs until it is stopped. Any SQLite program on this machine can
read the file meanwhile. A second file, with -position appended to the name, says how current the copy is. The
command waits up to --timeout for a missing database, and for an unreachable cluster if the file does not exist yet.
0 means no limit.

Examples:
  dqlited follow app app.db
  sqlite3 -readonly app.db "SELECT count(*) FROM notes"`,
    );
  withServers(command, timeoutMs, 0).action(
    async (database: string, file: string, { dial, servers, timeout }: ServersOptions) => {
      const progress = new ProgressBar(terminal, 'copying');
      const report = (message: string): void => {
        progress.end();
        say(terminal, message);
      };
      const warn = (_: unknown, message: string): void => report(`warning: ${message}`);
      const manager = serviceManager(terminal.environment, () => true, { warn });
      const ending = new AbortController();
      const end = (): void => ending.abort();
      process.once('SIGINT', end).once('SIGTERM', end);
      await follow({
        servers: new ServerList(servers, dial),
        database,
        path: await targetOf(file),
        timeoutMs: timeout || Number.POSITIVE_INFINITY,
        signal: ending.signal,
        report,
        onCopied: (bytes, total) => (bytes < total ? progress.show(bytes, total) : progress.end()),
        onResumed: () => manager.ready(`catching up with ${database}`),
        onReady() {
          terminal.out.write('ready\n');
          manager.ready(`following ${database}`);
        },
      }).finally(end);
    },
  );
}
