import { existsSync, readFileSync } from 'node:fs';
import Module from 'node:module';
import { fileURLToPath } from 'node:url';
import { MessageChannel, receiveMessageOnPort } from 'node:worker_threads';
import { importModule } from '../runtime/process/compiled-code.ts';

/*
 * An SQL thread may start long after the server, when the extensions' files have been replaced. Two
 * versions of one collation would corrupt an index, so the server keeps the ES modules that it found
 * at startup, and such a thread imports those.
 */

export interface ModuleSources {
  /** The format and text of each module, by URL. */
  readonly files: Readonly<Record<string, { readonly format: string; readonly source: string }>>;
  /** The URL to which each import has resolved, by `SPECIFIER from URL`. */
  readonly imports: Readonly<Record<string, string>>;
}

/**
 * Node.js's module hooks, which serve `files` and `imports`, and report all else to `port`. They are
 * text because Node.js 20 runs them on a thread of its own, where they must also be asynchronous.
 */
const hooks = `
let files, imports, port;
const then = (result, use) => (result instanceof Promise ? result.then(use) : use(result));
export function initialize(data) {
  ({ files, imports, port } = data);
}
export function resolve(specifier, context, next) {
  const key = specifier + ' from ' + context.parentURL;
  const url = imports[key] ?? specifier;
  if (Object.hasOwn(files, url)) return { url, shortCircuit: true };
  return then(next(specifier, context), (result) => {
    port?.postMessage(['imports', key, result.url]);
    return result;
  });
}
export function load(url, context, next) {
  if (Object.hasOwn(files, url)) return { ...files[url], shortCircuit: true };
  return then(next(url, context), (result) => {
    const { format, source } = result;
    if (url.startsWith('file:') && source && !format?.startsWith('commonjs')) {
      port?.postMessage(['files', url, { format, source: Buffer.from(source).toString() }]);
    }
    return result;
  });
}`;

/** Starts to record what this thread imports. The result returns the record. */
export async function recordSources(): Promise<() => ModuleSources> {
  const { port1, port2 } = new MessageChannel();
  await register({ files: {}, imports: {}, port: port2 }, [port2]);
  return () => {
    const sources = { files: {}, imports: {} };
    for (let next = receiveMessageOnPort(port1); next; next = receiveMessageOnPort(port1)) {
      const [table, key, value] = next.message as [keyof ModuleSources, string, unknown];
      Object.assign(sources[table], { [key]: value });
    }
    return sources;
  };
}

/** Makes this thread import the recorded modules, whatever their files hold by now. */
export async function restoreSources(sources: ModuleSources): Promise<void> {
  const isIntact = Object.entries(sources.files).every(([url, { source }]) => {
    const path = fileURLToPath(url);
    return existsSync(path) && readFileSync(path, 'utf8') === source;
  });
  if (!isIntact) await register(sources, []);
}

async function register(data: object, transferList: object[]): Promise<void> {
  const url = `data:text/javascript,${encodeURIComponent(hooks)}`;
  const { register: onThread, registerHooks } = Module as unknown as {
    register(url: string, options: object): void;
    registerHooks?(hooks: object): void;
  };
  if (registerHooks === undefined) return onThread(url, { data, transferList });
  const { initialize, load, resolve } = await importModule(url);
  (initialize as (given: object) => void)(data);
  registerHooks({ load, resolve });
}
