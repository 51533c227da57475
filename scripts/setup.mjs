/**
 * Makes a checkout runnable: installs the packages of package-lock.json, compiles src/ to dist/js/ and gets the native addon.
 * Uses nothing but Node until the packages are there, says one line for each step on stderr, and does only what is out of date.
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
import { buildConsole, buildConsoleLater } from './console.mjs';
import { lock } from './lock.mjs';

const checkout = fileURLToPath(new URL('..', import.meta.url));

/** What to do when the addon must be built: build it now, build it beside the server that starts, or nothing. */
const addonSteps = { now: buildAddon, later: buildAddonLater, never: () => {} };
/** The same for the console. */
const consoleSteps = { now: buildConsole, later: buildConsoleLater, never: () => {} };

/**
 * Sets up the checkout at `root`. `extras` says when to get what a server can start without: a name of `addonSteps`.
 *
 * @throws an Error with one clear sentence when a step fails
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

/** The same for programs: a failed step is one line on stderr and exit code 1. */
export async function setUpOrExit(options) {
  try {
    await setUp(options);
  } catch (error) {
    say(error.message);
    process.exit(1);
  }
}

/** node_modules holds what package-lock.json says. */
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
        // Not `npm ci`: it refuses a lock file without the optional packages of platforms that the registry
        // at hand does not have. Versions come from the lock file either way, which is left as it is.
        'install',
        '--no-save',
        '--include=dev',
        // The script `prepare` would wait for the lock that this process holds.
        '--ignore-scripts',
        // An npm that runs this script hands its own flags down.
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

/** True when somebody ran npm already: npm's own record of node_modules agrees with the lock file. */
function installedAsLocked(root, lockText) {
  const record = read(join(root, 'node_modules', '.package-lock.json'));
  if (record === undefined) return false;
  const installed = JSON.parse(record).packages;
  return Object.entries(JSON.parse(lockText).packages).every(([path, { version, optional }]) => {
    // The packages of this repository are links, whatever their versions.
    if (!path.includes('node_modules/')) return true;
    const found = installed[path];
    return found === undefined ? optional === true : found.version === version;
  });
}

/** The scripts that compile src/. */
const builders = ['amazon.mjs', 'build.mjs', 'load-program.cjs', 'programs.mjs'];

/** dist/js/ is src/ translated to JavaScript. */
function build(root) {
  const stamp = join(root, 'dist', '.stamp');
  const folders = ['src', 'packages/client/src'].map((path) => join(root, path));
  const settings = ['tsconfig.json', ...builders.map((name) => `scripts/${name}`)].map((path) =>
    join(root, path),
  );
  const state = () => digest([...folders.flatMap(filesBelow), ...settings].map(described));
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

/** Swaps a folder for a new one, so that nobody ever sees half of it. */
function replace(folder, fresh) {
  const old = `${fresh}.old`;
  if (existsSync(folder)) renameSync(folder, old);
  renameSync(fresh, folder);
  rmSync(old, { recursive: true, force: true });
}

/** Runs a command with its output on stderr: stdout belongs to whoever called. */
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

function filesBelow(folder) {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    // `join` would take a third of the time, and each start of a server waits for this.
    const path = `${folder}/${entry.name}`;
    return entry.isDirectory() ? filesBelow(path) : [path];
  });
}

/** Changes whenever the file is written: reading all files would take longer than starting a command. */
function described(path) {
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

/** A stamp that cannot be written costs time at the next start, nothing else. */
function tryToWrite(path, text) {
  try {
    writeFileSync(path, text);
  } catch {}
}

function say(message) {
  process.stderr.write(`dqlited: ${message}\n`);
}

if (realpathSync(process.argv[1] ?? '.') === fileURLToPath(import.meta.url)) await setUpOrExit();
