// `npm run docs` prints tables of the code into the documents. With `--check` it changes nothing, and reports the documents
// that are out of date. test/tidy.test.ts checks the same.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { headlineOf } from '../bench/overview/page.ts';
import { describeErrors } from '../src/base/errors.ts';
import { describeMetrics } from '../src/operations/metrics/metrics-docs.ts';
import {
  describeSettings,
  describeTraceParts,
  printSettingsType,
} from '../src/operations/settings/options-docs.ts';
import { commands } from '../src/protocol/commands.ts';
import { describeOpenFlags } from '../src/protocol/open-flags.ts';
import { peerHeaders } from '../src/protocol/peer-codec.ts';
import { requests, retiredRequests } from '../src/protocol/requests.ts';
import { olderResponses, responses } from '../src/protocol/responses.ts';
import { describeRoles } from '../src/protocol/roles.ts';
import { describeValues } from '../src/protocol/values.ts';
import { architecturePicture } from './architecture-picture.ts';

/** A part of a document that comes from the code. It is between `<!-- begin MARKER -->` and `<!-- end MARKER -->`. */
export interface PrintedPart {
  /** The document, as a path from the root of the repository. */
  readonly file: string;
  readonly marker: string;
  /** Returns Markdown without a line break at its end. */
  readonly print: () => string;
}

const wireProtocol = 'docs/wire-protocol.md';

/** All printed parts of all documents. */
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
  { file: 'README.md', marker: 'figures', print: () => headlineOf(read('docs/benchmarks.md')) },
  { file: 'docs/errors.md', marker: 'errors', print: describeErrors },
  { file: 'docs/configuration.md', marker: 'settings', print: describeSettings },
  { file: 'docs/monitoring.md', marker: 'metrics', print: describeMetrics },
  { file: 'docs/tracing.md', marker: 'trace parts', print: describeTraceParts },
];

const root = join(import.meta.dirname, '..');

/** Files that come from the code as a whole. */
const printedFiles: readonly { readonly file: string; readonly print: () => string }[] = [
  { file: 'docs/pictures/architecture.svg', print: architecturePicture },
  { file: 'src/embedded/server-settings.ts', print: printSettingsType },
];

/** Each printed file, and each page with printed parts, as it is and as it should be. */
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

/** Replaces one printed part of a document. @returns the new text */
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

/** Writes the documents that are out of date. With `check` it only reports them. */
export function printDocuments(check: boolean): void {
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
