import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/**
 * Returns the notices of the crates that the workspace is built from, and of Rust's standard library.
 * @param {string} cwd the workspace, which must have been built
 * @returns {string}
 */
export function notices(cwd) {
  const run = (program, ...args) =>
    execFileSync(program, args, { cwd, encoding: 'utf8', maxBuffer: 2 ** 26 }).trim();
  const [, host] = /^host: (.*)/m.exec(run('rustc', '--version', '--verbose'));
  const metadata = run(
    'cargo',
    'metadata',
    '--quiet',
    '--locked',
    '--format-version=1',
    `--filter-platform=${host}`,
  );
  const crates = JSON.parse(metadata).packages.filter(({ source }) => source !== null);
  const standardTexts = join(run('rustc', '--print', 'sysroot'), 'share/doc/rust/licenses');
  const library = {
    name: "Rust's standard library",
    license: 'MIT',
    authors: ['The Rust Project Developers'],
  };

  /** Many crates have the same text, which is printed once under all their names. */
  const headingsByText = new Map();
  for (const crate of [...crates, library]) {
    const heading = [crate.name, crate.version, `(${crate.license})`].filter(Boolean).join(' ');
    const own = crate.manifest_path === undefined ? [] : textsIn(dirname(crate.manifest_path));
    for (const text of own.length > 0 ? own : [standardText(crate, standardTexts)]) {
      headingsByText.set(text, [...(headingsByText.get(text) ?? []), heading]);
    }
  }
  const sections = Array.from(
    headingsByText,
    ([text, headings]) => `${headings.join('\n')}\n\n${text}`,
  );
  return sections.join(`\n${'-'.repeat(80)}\n\n`);
}

/** @type {(directory: string) => string[]} */
function textsIn(directory) {
  return readdirSync(directory, { withFileTypes: true })
    .filter((entry) => entry.isFile() && /licen[cs]e|^copy(ing|right)|^notice/i.test(entry.name))
    .map(({ name }) => readFileSync(join(directory, name), 'utf8'));
}

/**
 * Returns the notice of a crate that names its license, but does not ship the text.
 * @type {(crate: { authors: string[], license: string }, directory: string) => string}
 */
function standardText({ authors, license }, directory) {
  const path = join(directory, `${license}.txt`);
  const holders = authors.join(', ');
  if (!existsSync(path)) return `Copyright (c) ${holders}\nSPDX-License-Identifier: ${license}\n`;
  return readFileSync(path, 'utf8').replace('<year> <copyright holders>', () => holders);
}
