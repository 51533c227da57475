import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Command } from 'commander';
import { pollSnapshot } from '../../admin/backup.ts';
import { isUncertain } from '../../admin/leader-access.ts';
import { Failure } from '../../base/errors.ts';
import type { SnapshotProgress } from '../../protocol/backup.ts';
import { connectToLeader, refusedForMs, ServerList } from '../../wire/leader.ts';
import { ProgressBar } from '../output/progress.ts';
import { say, type Terminal } from '../output/terminal.ts';
import { parsePath, type ServersOptions, withServers } from '../shared-options.ts';

interface SnapshotOptions extends ServersOptions {
  readonly acknowledge?: boolean;
}

/** Long enough for another server to take over the archive. */
const timeoutMs = 60_000;
const pollMs = 250;
const pollTimeoutMs = 5000;

/** Adds `dqlited backup snapshot`. */
export function addSnapshotCommand(backup: Command, terminal: Terminal): void {
  const command = backup
    .command('snapshot')
    .description('upload a snapshot of all databases to the archive')
    .option(
      '--acknowledge',
      'clear the status warnings that the archive has vanished, replaces that of another cluster, or is no longer encrypted',
    )
    .option(
      '--data-dir <DIR>',
      'the data directory of a local server, instead of --servers',
      parsePath,
    )
    .addHelpText(
      'after',
      `
The command returns once the archive has a new snapshot with every write acknowledged so far. The cluster does the
upload, so this machine needs no access to the archive. To confirm that all members share one archive, each checks
that it can see the snapshot. --timeout limits how long the command waits while the upload is failing.

Example:
  dqlited backup snapshot --servers 10.0.0.1:9001`,
    );
  withServers(command, timeoutMs).action(async (options: SnapshotOptions) => {
    const { isMisplaced, problem } = await takeSnapshot(options, terminal);
    if (isMisplaced && !options.acknowledge) {
      throw new Failure(
        `the snapshot was uploaded, but possibly to the wrong storage, because ${problem}`,
      );
    }
    say(
      terminal,
      'the snapshot is in the archive, with every write acknowledged before this command',
    );
    if (problem !== undefined) say(terminal, `warning: ${problem}`);
  });
}

async function takeSnapshot(
  options: SnapshotOptions,
  terminal: Terminal,
): Promise<SnapshotProgress> {
  const bar = new ProgressBar(terminal, 'snapshot');
  const poll = pollerFor(options);
  let healthyAt = performance.now();
  let lastReported: string | undefined;
  try {
    for (; ; await sleep(pollMs)) {
      const progress = await poll();
      const { doneBytes, problem, state, totalBytes } = progress;
      if (state === 'done') return progress;
      if (problem === undefined) healthyAt = performance.now();
      if (state === 'refused' || performance.now() - healthyAt > options.timeout) {
        throw new Failure(`no usable snapshot is in the archive: ${problem}`);
      }
      const step = problem === undefined ? 'uploading a snapshot' : `waiting: ${problem}`;
      if (step !== lastReported) {
        bar.end();
        say(terminal, step);
      }
      lastReported = step;
      if (doneBytes !== undefined) bar.show(doneBytes, totalBytes);
    }
  } finally {
    bar.end();
  }
}

/** Returns a function that polls one request through whichever server is the leader. */
function pollerFor({
  acknowledge = false,
  dial,
  servers,
  timeout,
}: SnapshotOptions): () => Promise<SnapshotProgress> {
  const request = { id: randomUUID(), acknowledges: acknowledge };
  const list = new ServerList(servers, dial);
  return async () => {
    const leader = await connectToLeader(list, AbortSignal.timeout(timeout), refusedForMs);
    return pollSnapshot(leader, request, AbortSignal.timeout(pollTimeoutMs), dial)
      .finally(() => leader.close())
      .catch((error: Error) => {
        if (!isUncertain(error)) throw error;
        return { state: 'waiting', problem: error.message };
      });
  };
}
