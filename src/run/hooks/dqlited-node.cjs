// Loads the extension into node:sqlite, better-sqlite3 and sqlite3 when the program first uses them.
// Every Node.js process under `dqlited run` requires this file, so it keeps to old syntax, prints
// nothing and never fails. If a driver is missed, `dqlited run` reports that the placeholder was read.

// biome-ignore lint/style/noProcessEnv: this runs in the program's process
const extension = process.env.DQLITED_EXTENSION;

/** The longest wait for the worker that serves the package sqlite3. */
const workerTimeoutMs = 30000;

function quietly(work) {
  try {
    work();
  } catch (_error) {
    // The program may never open a mapped file with this driver.
  }
}

/** Returns the names under which a module exports a class of connections that can load extensions. */
function databaseClassNames(exports) {
  return Object.getOwnPropertyNames(exports).filter((name) => {
    const { value } = Object.getOwnPropertyDescriptor(exports, name);
    return typeof value === 'function' && 'loadExtension' in Object(value.prototype);
  });
}

/**
 * An `import` of a built-in module cannot be intercepted, but it reads the module's exports. Where the
 * module is experimental, its warning is held back until then.
 */
function hookBuiltIn() {
  const { emitWarning } = process;
  const warnings = [];
  let sqlite;
  process.emitWarning = (...args) => warnings.push(args);
  try {
    // biome-ignore lint/correctness/noUnresolvedImports: it exists from Node.js 22.5 on
    sqlite = require('node:sqlite');
  } finally {
    process.emitWarning = emitWarning;
  }
  let isLoaded = false;
  const load = (Database) => {
    isLoaded = true;
    for (const args of warnings) process.emitWarning(...args);
    quietly(() => {
      const loader = new Database(':memory:', { allowExtension: true });
      loader.loadExtension(extension);
      loader.close();
    });
  };
  for (const name of databaseClassNames(sqlite)) {
    const original = Object.getOwnPropertyDescriptor(sqlite, name);
    const restore = (value) => Object.defineProperty(sqlite, name, { ...original, value });
    const get = () => {
      // This function of node:module reads the exports of all loaded modules, used or not.
      if (/syncBuiltinESMExports/.test(new Error().stack)) return original.value;
      restore(original.value);
      if (!isLoaded) load(original.value);
      return original.value;
    };
    Object.defineProperty(sqlite, name, { get, set: restore });
  }
}

/** The addon is not usable until its JavaScript has set it up, so this waits for the first database. */
function hookBetterSqlite(addon, name) {
  const Database = addon[name];
  addon[name] = new Proxy(Database, {
    construct(_target, args) {
      addon[name] = Database;
      quietly(() => {
        const [isInMemory, isReadOnly, mustExist, timeoutMs] = [true, false, false, 0];
        const known = [':memory:', ':memory:', isInMemory, isReadOnly, mustExist, timeoutMs];
        // The remaining arguments are optional features, whose number grows between releases.
        const loader = new Database(...known, ...args.slice(known.length).map(() => null));
        loader.loadExtension(extension);
        loader.close();
      });
      return new Database(...args);
    },
  });
}

/**
 * This driver is asynchronous, so the program's first database would be opened before the extension is
 * loaded. A worker shares the addon's SQLite, and can load it while this thread waits.
 */
function hookSqlite3(path, name) {
  const { Worker } = require('node:worker_threads');
  const done = new Int32Array(new SharedArrayBuffer(4));
  const options = {
    eval: true,
    env: {},
    execArgv: [],
    workerData: { done, extension, name, path },
  };
  new Worker(`(${loadInWorker})()`, options).on('error', () => {}).unref();
  Atomics.wait(done, 0, 0, workerTimeoutMs);
}

function loadInWorker() {
  const { done, extension, name, path } = require('node:worker_threads').workerData;
  process.on('exit', () => {
    Atomics.store(done, 0, 1);
    Atomics.notify(done, 0);
  });
  const addon = { exports: {} };
  process.dlopen(addon, path);
  const Database = addon.exports[name];
  Database.prototype.emit = () => {};
  const loader = new Database(':memory:', () =>
    loader.loadExtension(extension, () => loader.close()),
  );
}

/** Recognizes the drivers by their addons, which also works for bundled programs and renamed forks. */
function hookAddons() {
  const { dlopen } = process;
  process.dlopen = function (module, path, ...rest) {
    const result = dlopen.call(this, module, path, ...rest);
    quietly(() => {
      const addon = module.exports;
      for (const name of databaseClassNames(addon)) {
        if ('StatementIterator' in addon) hookBetterSqlite(addon, name);
        else if ('OPEN_FULLMUTEX' in addon) hookSqlite3(path, name);
      }
    });
    return result;
  };
}

if (extension && !process.versions.bun) {
  quietly(hookBuiltIn);
  quietly(hookAddons);
}
