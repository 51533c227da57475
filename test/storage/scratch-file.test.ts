import { readdirSync, readlinkSync } from 'node:fs';
import t from 'tap';
import { NodeScratchFile } from '../../src/storage/disk/scratch-file.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { until } from '../support/until.ts';

/** Returns this process's open files in a directory, including unlinked ones. */
function openFilesIn(directory: string): string[] {
  return readdirSync('/proc/self/fd').flatMap((descriptor) => {
    try {
      const path = readlinkSync(`/proc/self/fd/${descriptor}`);
      return path.startsWith(directory) ? [path] : [];
    } catch {
      // The descriptor that was used to list the directory has since been closed.
      return [];
    }
  });
}

t.test('the space of a large scratch file comes back after it is closed', async (t) => {
  const directory = await temporaryDirectory(t);
  const file = new NodeScratchFile(directory);
  // Create a sparse 200 MiB file. Large files are freed by truncating them in steps, and this one
  // needs more than one step.
  t.ok(file.write(Buffer.from('the end'), 200 * 1024 ** 2));
  t.equal(openFilesIn(directory).length, 1);
  file.close();
  await until(() => openFilesIn(directory).length === 0, 'the file is still open');
});
