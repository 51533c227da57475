// Plan: long

// Runs the commands of docs/tutorial.md in two shells, and compares their output with the output
// shown on the page.
import { spawn } from 'node:child_process';
import { stripVTControlCharacters } from 'node:util';
import t, { type Test } from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { namespacesMissing } from '../../support/namespaces.ts';
import { isolatedNetworks } from '../../support/networks.ts';
import { outside } from '../../support/outside.ts';
import { numberSetting } from '../../support/settings.ts';
import { steadyPreload } from '../../support/steady-clock.ts';
import { until } from '../../support/until.ts';
import { codeBlocksOf, root } from './page.ts';

/** How many of the page's sections are followed. Each depends on those before it. */
const sectionCount = numberSetting('TUTORIAL_SECTIONS', { short: 3, full: 3, nightly: 100 });

/** Printed after each block, so that the test knows when the block has finished. */
const done = '<done>\n';

/** Opens a shell in the root of the checkout. The shell exits if a command fails. */
function openShell(t: Test, network: string, home: string) {
  const args = [`HOME=${home}`, 'ip', 'netns', 'exec', network, 'bash', '-e'];
  // Make the shell a process group leader, so that any servers that it starts can be killed along
  // with it.
  const child = spawn(...outside('env', args), { cwd: root, detached: true });
  const killGroup = () => {
    try {
      if (child.pid !== undefined) process.kill(-child.pid, 'SIGKILL');
    } catch {
      // All processes in the group have already exited.
    }
  };
  t.teardown(killGroup);
  process.once('exit', killGroup);
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text;
  });
  child.stdin.write('exec 2>&1\n');
  // `dqlited history` waits for the archive by the wall clock, which must keep pace with the timers.
  child.stdin.write(`export NODE_OPTIONS='--require "${steadyPreload}"'\n`);
  return {
    /** Returns the shell's output since the last code block was started. */
    output: () => output.replace(done, ''),
    start(block: string): void {
      output = '';
      // Without the redirection, a command could read the following lines as its input.
      child.stdin.write(`{\n${block}\n} < /dev/null\nprintf '${done}'\n`);
    },
    async finished(): Promise<void> {
      const isOver = () => output.includes(done) || child.exitCode !== null;
      await until(isOver, () => `the block finishes; it has printed ${output}`);
      if (child.exitCode !== null) throw new Error(`a command has failed: ${output}`);
    },
  };
}

/**
 * Normalizes everything that varies between runs: the version, ids, times, log positions, the
 * winner of an election, and the order of the servers.
 */
function comparable(output: string): string {
  const lines = stripVTControlCharacters(output)
    .split('\n')
    .map((line) =>
      line
        .trim()
        .replace(/ +/g, ' ')
        .replace(/^\d+ (\S+ voter(?: \(leader\))? \w+) .*/, '$1')
        .replace(/\b\d{10,}\b/, 'ID')
        .replace(/[\d-]*T?\d\d:\d\d:\d\d[.\dZ]*/, 'TIME')
        .replace(/^\d+(?= TIME)|(?<=commit |undid )\d+/, 'ID')
        .replace(/^\d+\.\d+\.\d+$/, 'VERSION')
        .replace(/:900[23]/, ':900X'),
    );
  // Ignore the shell's reports of killed jobs, and the build messages that a checkout prints.
  const isShown = (line: string) => line !== '' && !/ Killed |^dqlited: /.test(line);
  return lines.filter(isShown).sort().join('\n');
}

t.test('the tutorial works as printed', { skip: namespacesMissing() ?? false }, async (t) => {
  const home = await temporaryDirectory(t);
  // Use a separate network namespace, so that the tutorial's ports are guaranteed to be free.
  const [network = ''] = await isolatedNetworks(t, ['10.0.0.1']);
  const first = openShell(t, network, home);
  const second = openShell(t, network, home);
  // `dqlited watch` begins each redraw by switching off line wrapping.
  const lastFrame = () => second.output().split('\x1b[?7l').at(-1) ?? '';
  const run = async (code: string) => {
    first.start(code);
    await first.finished();
    return first.output();
  };

  const sections = new Set<string>();
  for (const { language, code, section } of codeBlocksOf('docs/tutorial.md')) {
    if (sections.add(section).size > sectionCount) break;
    if (language === 'text') {
      const printed = code.includes('Ctrl-C') ? lastFrame : first.output;
      await until(
        () => comparable(printed()) === comparable(code),
        () => `"${section}" prints\n${code}but the output is\n${printed()}`,
      );
      t.pass(`${section}: ${code.split('\n')[0]}`);
    } else if (code.includes('dqlited watch')) {
      // `script` provides a terminal, without which the command would print JSON.
      second.start(`script -qfc '${code.trim()}' /dev/null`);
    } else if (code.includes('dqlited history')) {
      // Unlike a reader, the test can get here before a busy machine has archived the DELETE.
      await until(async () => / deleted$/m.test(await run(code)), 'the archive has the DELETE');
    } else {
      const [commitId] = first.output().match(/^\d+/m) ?? [];
      await run(code.replace(/(?<=undo app )\d+/, commitId));
    }
  }
});
