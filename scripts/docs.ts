// `npm run docs` regenerates the parts of the manual that are derived from the code. With `--check`
// it writes nothing and reports the files that are stale. test/tidy.test.ts runs the same check.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { describeErrors } from '../src/base/errors.ts';
import { describeMetrics } from '../src/observe/metrics/metrics-docs.ts';
import { commands } from '../src/protocol/commands.ts';
import { describeOpenFlags } from '../src/protocol/open-flags.ts';
import { peerHeaders } from '../src/protocol/peer-codec.ts';
import { requests, retiredRequests } from '../src/protocol/requests.ts';
import { olderResponses, responses } from '../src/protocol/responses.ts';
import { describeRoles } from '../src/protocol/roles.ts';
import { describeValues } from '../src/protocol/values.ts';
import { fileKeyOf, settingNames } from '../src/settings/options.ts';
import {
  describeSettings,
  describeTraceParts,
  printSettingsType,
} from '../src/settings/options-docs.ts';
import { architecturePicture } from './manual/architecture-picture.ts';
import { describeCommands } from './manual/command-reference.ts';

/**
 * A generated section of a page, delimited by `<!-- begin MARKER -->` and `<!-- end MARKER -->`.
 */
export interface PrintedPart {
  /** The path of the page, relative to the repository root. */
  readonly file: string;
  readonly marker: string;
  /** Returns Markdown without a trailing newline. */
  readonly print: () => string;
}

const wireProtocol = 'docs/wire-protocol.md';

const printedParts: readonly PrintedPart[] = [
  { file: wireProtocol, marker: 'requests', print: () => requests.describe() },
  { file: wireProtocol, marker: 'open flags', print: describeOpenFlags },
  { file: wireProtocol, marker: 'retired requests', print: () => retiredRequests.describe() },
  { file: wireProtocol, marker: 'responses', print: () => responses.describe() },
  { file: wireProtocol, marker: 'older responses', print: () => olderResponses.describe() },
  { file: wireProtocol, marker: 'values', print: describeValues },
  { file: wireProtocol, marker: 'roles', print: describeRoles },
  { file: wireProtocol, marker: 'peer messages', print: () => peerHeaders.describe() },
  { file: wireProtocol, marker: 'commands', print: () => commands.describe() },
  { file: 'docs/reference/commands.md', marker: 'commands', print: describeCommands },
  { file: 'docs/reference/errors.md', marker: 'errors', print: describeErrors },
  { file: 'docs/reference/configuration.md', marker: 'settings', print: describeSettings },
  { file: 'docs/reference/metrics.md', marker: 'metrics', print: describeMetrics },
  { file: 'docs/operations/tracing.md', marker: 'trace parts', print: describeTraceParts },
];

const root = join(import.meta.dirname, '..');

/** Files that are generated in their entirety. */
const printedFiles: readonly { readonly file: string; readonly print: () => string }[] = [
  { file: 'docs/pictures/architecture.svg', print: architecturePicture },
  { file: 'src/embedded/server-settings.ts', print: printSettingsType },
  {
    file: 'packaging/helm/dqlited/setting-names.txt',
    print: () => `${settingNames.map(fileKeyOf).sort().join('\n')}\n`,
  },
];

/**
 * Returns the current and the expected content of every file that is wholly or partly generated.
 */
export function printedPages(): { file: string; present: string; wanted: string }[] {
  const files = [...new Set(printedParts.map(({ file }) => file))];
  const whole = printedFiles.map(({ file, print }) => {
    return { file, present: read(file), wanted: print() };
  });
  const pages = files.map((file) => {
    const present = read(file);
    let wanted = present;
    for (const part of printedParts) {
      if (part.file === file) wanted = replaced(wanted, part);
    }
    return { file, present, wanted };
  });
  return [...pages, ...whole];
}

/** Returns `page` with one of its generated sections brought up to date. */
export function replaced(page: string, { file, marker, print }: PrintedPart): string {
  const begin = `<!-- begin ${marker} -->`;
  const end = `<!-- end ${marker} -->`;
  const from = page.indexOf(begin);
  const to = page.indexOf(end, from);
  if (from < 0 || to < 0) throw new Error(`${file} has no place marked "${marker}"`);
  return `${page.slice(0, from + begin.length)}\n${print()}\n${page.slice(to)}`;
}

function read(file: string): string {
  return readFileSync(join(root, file), 'utf8');
}

/** Rewrites the files that are stale. With `check`, only reports them and sets the exit code. */
function printDocuments(check: boolean): void {
  for (const { file, present, wanted } of printedPages()) {
    if (present === wanted) continue;
    if (check) process.exitCode = 1;
    else writeFileSync(join(root, file), wanted);
    process.stdout.write(`${file} ${check ? 'is out of date: run npm run docs' : 'written'}\n`);
  }
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  printDocuments(process.argv.includes('--check'));
}
