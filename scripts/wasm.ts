// `npm run wasm` assembles the .wat files in src/sql/engines into bytes that are embedded in the
// source. A test checks that the result is up to date.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import loadWabt from 'wabt';
import { flags, offsets } from '../src/sql/engines/private-structs.ts';

const directory = join(import.meta.dirname, '../src/sql/engines');

/** The generated source file. */
export const bytesFile = join(directory, 'small-modules-bytes.ts');

/** Returns the expected contents of `bytesFile`. */
export async function printedModules(): Promise<string> {
  const wabt = await loadWabt();
  const files = readdirSync(directory).filter((file) => file.endsWith('.wat'));
  const lines = files.sort().map((file) => {
    const module = wabt.parseWat(file, withValues(readFileSync(join(directory, file), 'utf8')));
    module.validate();
    const { buffer } = module.toBinary({});
    return `  ${nameOf(file)}:\n    '${Buffer.from(buffer).toString('base64')}',\n`;
  });
  return `// Printed by \`npm run wasm\` from the .wat files in this directory: do not edit.

/** The bytes of each module, in base64. */
// biome-ignore format: generated
export const smallModules = {
${lines.join('')}} as const;
`;
}

/** Replaces `{offsets.Mem.n}` or `{flags.MEM_Int|flags.MEM_Real}` with its value. */
function withValues(source: string): string {
  const entryAt = (path: string): number => {
    let entry: unknown = { flags, offsets };
    for (const key of path.split('.')) entry = Reflect.get(Object(entry), key);
    if (typeof entry !== 'number') throw new Error(`private-structs.ts has no ${path}`);
    return entry;
  };
  return source.replace(/\{([\w.|]+)\}/g, (_, paths: string) =>
    String(paths.split('|').reduce((bits, path) => bits | entryAt(path), 0)),
  );
}

/** Converts a file name such as `row-packer.wat` to `rowPacker`. */
function nameOf(file: string): string {
  return file.replace('.wat', '').replace(/-(.)/g, (_, letter: string) => letter.toUpperCase());
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  writeFileSync(bytesFile, await printedModules());
}
