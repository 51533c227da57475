// Plan: long

import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { program, temporaryDirectory } from '../support/daemon.ts';
import { outside } from '../support/outside.ts';

const directory = await temporaryDirectory(t);
mkdirSync(join(directory, 'zsh'));
const files = { bash: 'bash', zsh: 'zsh/_dqlited', fish: 'fish' };

/** Returns the completions that each real shell offers for the last word of a line. */
const offers = {
  bash: (line: string) =>
    run(
      'bash',
      `source ./bash; COMP_WORDS=(${line}); COMP_CWORD=$((\${#COMP_WORDS[@]} - 1))
       _dqlited 2>/dev/null; printf '%s\\n' "\${COMPREPLY[@]}"`,
    ),
  fish: (line: string) =>
    run('fish', `source ./fish; complete -C ${JSON.stringify(line.replace(/""$/, ''))}`),
  // zsh completes only on a keypress in a terminal. Its line editor is ready once it has enabled
  // bracketed paste (mode 2004).
  zsh: (line: string) =>
    run(
      'zsh',
      `zmodload zsh/zpty; zpty shell 'zsh -f -i'
       zpty -w shell 'fpath=($PWD/zsh $fpath); autoload -U compinit; compinit -u -D; stty columns 300; echo be"gin"'
       zpty -r -m shell output '*begin*2004h*'
       zpty -w -n shell ${JSON.stringify(line.replace(/""$/, ''))}$'\\t'
       zpty -w shell $'\\x15'; zpty -w shell 'echo e"nd"'
       zpty -r -m shell output '*end*'; print -r -- "$output"`,
    ),
};

for (const shell of ['bash', 'zsh', 'fish'] as const) {
  t.test(`${shell} completes commands, options and their values`, { skip: missing(shell) }, (t) => {
    const [command, args] = outside(program, ['completion', shell]);
    writeFileSync(join(directory, files[shell]), execFileSync(command, args));

    t.match(
      offers[shell]('dqlited cluster ""'),
      /\bleader\b[\s\S]*\blist\b|\blist\b[\s\S]*\bleader\b/,
    );
    t.match(offers[shell]('dqlited cluster list --s'), /--servers/);
    t.match(offers[shell]('dqlited sql --format ""'), /csv[\s\S]*json|json[\s\S]*csv/);
    t.notMatch(offers[shell]('dqlited cluster ""'), /recover/);
    t.end();
  });
}

function missing(shell: string): string | false {
  try {
    execFileSync(shell, ['-c', 'true'], { stdio: 'ignore' });
    return false;
  } catch {
    return `apt install ${shell}`;
  }
}

function run(shell: string, script: string): string {
  const options = { cwd: directory, encoding: 'utf8', timeout: 30_000 } as const;
  return execFileSync(shell, ['-c', script], { ...options, stdio: ['ignore', 'pipe', 'inherit'] });
}
