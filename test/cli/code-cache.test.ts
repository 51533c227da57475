/** Compiled code runs with the rights of whoever loads it, so it must come from a safe place. */
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import t, { type Test } from 'tap';
import { temporaryDirectory } from '../support/daemon.ts';

const { buildPrograms } = await import(
  join(import.meta.dirname, '../../scripts/build/programs.mjs')
);

const nobody = 65_534;
const asRoot = { skip: process.getuid?.() !== 0 && 'only root can act as other users' };

/**
 * Installs a program that prints "right". `plant` writes a cache file that has valid checksums, but
 * the code of a program that prints "wrong".
 */
async function install(t: Test) {
  const root = await temporaryDirectory(t);
  chmodSync(root, 0o755);
  const make = (name: string, mode: number): string => {
    mkdirSync(join(root, name));
    chmodSync(join(root, name), mode);
    return join(root, name);
  };
  const [out, temporary] = [make('out', 0o755), make('tmp', 0o1777)];
  writeFileSync(join(root, 'main.ts'), "console.log('right'); keepCompiled();");
  const options = { absWorkingDir: root, outdir: out, bundle: true, metafile: true };
  await buildPrograms({ ...options, platform: 'node' }, { main: 'main.ts' });
  const run = (cache?: string, uid?: number): string => {
    const become = uid === undefined ? '' : `process.setgid(${uid}); process.setuid(${uid});`;
    const script = `process.umask(0); ${become} require('./main.cjs')`;
    const env = { TMPDIR: temporary, ...(cache && { CACHE_DIRECTORY: cache }) };
    return execFileSync(process.execPath, ['-e', script], {
      cwd: out,
      env,
      encoding: 'utf8',
    }).trim();
  };

  const chunk = join(out, String(readdirSync(out).find((name) => /^main-\w+\.cjs$/.test(name))));
  const source = readFileSync(chunk, 'latin1');
  writeFileSync(chunk, source.replace('right', 'wrong'));
  run();
  writeFileSync(chunk, source);
  const [name = ''] = compiledIn(out);
  const forged = readFileSync(join(out, name), 'latin1').replace(
    /(?<=\.cjs",)\d+/,
    `${crc32(source)}`,
  );
  rmSync(join(out, name));
  const plant = (directory: string): string => {
    writeFileSync(join(directory, name), forged, { encoding: 'latin1', mode: 0o644 });
    return join(directory, name);
  };
  return { make, out, plant, run, temporary };
}

const compiledIn = (directory: string): string[] =>
  readdirSync(directory).filter((name) => name.includes('.compiled'));

t.test('code is read from the installation, and from a private directory', async (t) => {
  const { make, out, plant, run } = await install(t);
  const cache = make('cache', 0o755);
  plant(cache);
  t.equal(run(cache), 'wrong', 'so the planted code is good enough to run');
  t.equal(run(), 'right');
  t.equal(statSync(join(out, compiledIn(out)[0])).mode & 0o777, 0o644, 'whatever the umask');
  plant(out);
  t.equal(run(), 'wrong');
});

t.test('a directory that others can write is neither read nor written', async (t) => {
  const { make, out, plant, run } = await install(t);
  for (const mode of [0o775, 0o757, 0o1777]) {
    const cache = make(`cache-${mode}`, mode);
    t.equal(run(cache), 'right');
    t.strictSame(compiledIn(cache), [], mode.toString(8));
    plant(cache);
    t.equal(run(cache), 'right');
  }
  const link = join(out, 'link');
  make('open', 0o777);
  symlinkSync(make('open/cache', 0o700), link);
  plant(link);
  t.equal(run(link), 'right', 'nor is one that others can replace');
});

t.test('a file that others can write, or a link, is not read', async (t) => {
  const { make, out, plant, run } = await install(t);
  const cache = make('cache', 0o700);
  for (const directory of [cache, out]) {
    const named = directory === cache ? cache : undefined;
    const file = plant(directory);
    chmodSync(file, 0o664);
    t.equal(run(named), 'right');
    copyFileSync(plant(directory), `${file}-target`);
    rmSync(file);
    symlinkSync(`${file}-target`, file);
    t.equal(run(named), 'right');
  }
});

t.test("root does not run another user's code", asRoot, async (t) => {
  const { make, out, plant, run } = await install(t);
  const [theirs, parent, own] = [make('theirs', 0o700), make('home', 0o755), make('own', 0o700)];
  const below = make('home/cache', 0o700);
  plant(theirs);
  plant(below);
  for (const path of [theirs, parent, plant(own), plant(out)]) chownSync(path, nobody, nobody);
  for (const cache of [undefined, theirs, below, own]) t.equal(run(cache), 'right', cache);
});

t.test('a user who cannot write the installation gets a private directory', asRoot, async (t) => {
  const { out, plant, run, temporary } = await install(t);
  const cache = join(temporary, `dqlited-code-${nobody}`);
  t.equal(run(undefined, nobody), 'right');
  t.match(statSync(cache), { uid: nobody, mode: 0o40700 });
  t.equal(compiledIn(cache).length, 1);
  plant(cache);
  t.equal(run(undefined, nobody), 'wrong', 'which the next run reads');
  chmodSync(cache, 0o777);
  chownSync(cache, nobody - 1, nobody - 1);
  t.equal(run(undefined, nobody), 'right', 'unless someone else has made it first');
  plant(out);
  t.equal(run(undefined, nobody), 'wrong', 'which leaves the installation');
});
