import { execFileSync, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { directoryUntilExit } from '../../support/daemon.ts';

const inside = '--in-private-network';

/**
 * Runs the calling test file again in its own network and mount namespaces, and exits with its status.
 * In there, all of 10.0.0.0/24 is local, and the hosts file is the only source of names.
 * @returns a function that replaces that file, or undefined if namespaces are unavailable
 */
export function enterPrivateNetwork(): ((hosts: string) => void) | undefined {
  if (!process.argv.includes(inside)) {
    const unshare = ['--net', '--mount', 'setpriv', '--pdeathsig', 'TERM'];
    if (spawnSync('unshare', [...unshare, 'true']).status !== 0) return undefined;
    const line = [...unshare, process.execPath, ...process.execArgv, process.argv[1], inside];
    process.exit(spawnSync('unshare', line, { stdio: 'inherit' }).status ?? 1);
  }
  execFileSync('ip', ['-batch', '-'], {
    input: 'link set lo up\naddress add 10.0.0.0/24 dev lo\n',
  });
  const directory = directoryUntilExit();
  for (const [name, text] of Object.entries({ hosts: '', 'nsswitch.conf': 'hosts: files\n' })) {
    writeFileSync(join(directory, name), text);
    execFileSync('mount', ['--bind', join(directory, name), `/etc/${name}`]);
  }
  // Overwrite in place, so that no lookup finds the file empty.
  return (hosts) => writeFileSync(join(directory, 'hosts'), hosts.padEnd(1024), { flag: 'r+' });
}
