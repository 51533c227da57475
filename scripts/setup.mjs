/**
 * Makes a checkout runnable: installs the packages in package-lock.json, compiles src/ to dist/js/
 * and provides the native addon. It runs only the steps that are out of date, and logs one line per
 * step to stderr. It must depend only on Node until the packages are installed.
 */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  existsSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildAddon, buildAddonLater } from './addon.mjs';
import { lock } from './build/lock.mjs';
import { buildConsole, buildConsoleLater } from './console.mjs';

const checkout = fileURLToPath(new URL('..', import.meta.url));

/** When to build a missing addon: now, in the background while the server starts, or never. */
const addonSteps = { now: buildAddon, later: buildAddonLater, never: () => {} };
/** When to build the console, with the same choices as for the addon. */
const consoleSteps = { now: buildConsole, later: buildConsoleLater, never: () => {} };

/**
 * Sets up the checkout at `root`. `extras` is a key of `addonSteps`, and controls when the optional
 * addon and console are built.
 *
 * @throws Error with a one-sentence message if a step fails
 */
export async function setUp({ root = checkout, extras = 'now' } = {}) {
  const steps = [packages(root), build(root)];
  if (!steps.every((step) => step.isCurrent())) {
    const { release } = lock(join(root, '.setup-lock'));
    try {
      for (const step of steps) {
        // Another process may have done this step while this process waited for the lock.
        if (!step.isCurrent()) await step.run();
      }
    } finally {
      release();
    }
  }
  await consoleSteps[extras](root);
  await addonSteps[extras](join(root, 'native-aio'), say);
}

/** Like `setUp`, but on failure prints one line to stderr and exits with status 1. */
export async function setUpOrExit(options) {
  try {
    await setUp(options);
  } catch (error) {
    say(error.message);
    process.exit(1);
  }
}

/** The step that makes node_modules match package-lock.json. */
function packages(root) {
  const stamp = join(root, 'node_modules', '.dqlited-packages');
  const lockText = () => readFileSync(join(root, 'package-lock.json'), 'utf8');
  return {
    isCurrent() {
      const wanted = digest([lockText()]);
      if (read(stamp) === wanted) return true;
      if (!installedAsLocked(root, lockText())) return false;
      tryToWrite(stamp, wanted);
      return true;
    },
    async run() {
      say('installing packages (npm install)');
      await command(root, 'npm', [
        // Use `npm install` rather than `npm ci`, which rejects a lock file that omits optional
        // platform packages missing from the current registry. The versions still come from the
        // lock file, which is not modified.
        'install',
        '--no-save',
        '--include=dev',
        // Skip lifecycle scripts. This package's `prepare` script runs setup too, and would
        // deadlock on the setup lock that this process holds.
        '--ignore-scripts',
        // Override flags inherited from an npm process that runs this script.
        '--global=false',
        '--dry-run=false',
        `--prefix=${root}`,
        '--no-fund',
        '--no-audit',
        '--loglevel=error',
      ]);
      writeFileSync(stamp, digest([lockText()]));
    },
  };
}

/**
 * Reports whether the installed packages already match the lock file. It compares the lock file
 * with npm's own record of what it installed, node_modules/.package-lock.json.
 */
function installedAsLocked(root, lockText) {
  const record = read(join(root, 'node_modules', '.package-lock.json'));
  if (record === undefined) return false;
  const installed = JSON.parse(record).packages;
  return Object.entries(JSON.parse(lockText).packages).every(([path, { version, optional }]) => {
    // This repository's own packages are symlinked, so their versions do not matter.
    if (!path.includes('node_modules/')) return true;
    const found = installed[path];
    return found === undefined ? optional === true : found.version === version;
  });
}

/** The scripts that compile src/. */
const builders = [
  'build.mjs',
  'build/amazon.mjs',
  'build/code-cache.cjs',
  'build/load-program.cjs',
  'build/programs.mjs',
];

/** The step that compiles src/ to dist/js/. */
function build(root) {
  const stamp = join(root, 'dist', '.stamp');
  const settings = ['tsconfig.json', ...builders.map((name) => `scripts/${name}`)].map((path) =>
    join(root, path),
  );
  const state = () => digest([...filesBelow(join(root, 'src')), ...settings].map(fileStamp));
  return {
    isCurrent: () => read(stamp) === state(),
    async run() {
      say('compiling src/');
      const built = state();
      const fresh = join(root, `dist.${process.pid}`);
      try {
        const { compile } = await import('./build.mjs');
        await compile(root, join(fresh, 'js'));
        writeFileSync(join(fresh, '.stamp'), built);
        replace(join(root, 'dist'), fresh);
      } finally {
        rmSync(fresh, { recursive: true, force: true });
      }
    },
  };
}

/**
 * Replaces the directory `directory` with `fresh` by renaming, so that it is never seen partially
 * written.
 */
function replace(directory, fresh) {
  const old = `${fresh}.old`;
  if (existsSync(directory)) renameSync(directory, old);
  renameSync(fresh, directory);
  rmSync(old, { recursive: true, force: true });
}

/** Runs a command with its output redirected to stderr, because stdout belongs to the caller. */
function command(cwd, program, args) {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { cwd, stdio: ['ignore', 2, 2] });
    child.on('error', (error) => reject(new Error(`cannot run ${program}: ${error.message}`)));
    child.on('close', (code) => {
      if (code === 0) resolve();
      else reject(new Error(`${program} ${args.slice(0, 2).join(' ')} failed, see above`));
    });
  });
}

function filesBelow(directory) {
  return readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    // Concatenate the path instead of calling `join`. This function runs on every server start, and
    // `join` would account for a third of its time.
    const path = `${directory}/${entry.name}`;
    return entry.isDirectory() ? filesBelow(path) : [path];
  });
}

/**
 * Returns a fingerprint of a file's metadata. Hashing the contents of all files would take longer
 * than starting a command.
 */
function fileStamp(path) {
  const { size, mtimeMs } = statSync(path);
  return `${path} ${size} ${mtimeMs}`;
}

function digest(parts) {
  return createHash('sha256')
    .update(`${parts.join('\0')}\0`)
    .digest('hex');
}

function read(path) {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return undefined;
  }
}

/**
 * Writes a stamp file. Errors are ignored, because a missing stamp only slows down the next start.
 */
function tryToWrite(path, text) {
  try {
    writeFileSync(path, text);
  } catch {}
}

function say(message) {
  process.stderr.write(`dqlited: ${message}\n`);
}

if (realpathSync(process.argv[1] ?? '.') === fileURLToPath(import.meta.url)) await setUpOrExit();
