import { smallModules } from './small-modules-bytes.ts';

/** A module's imports: functions, SQLite's memory, and values for its globals. */
type Imports = Readonly<Record<string, WebAssembly.ImportValue>>;

const compiled = new Map<string, WebAssembly.Module>();

/**
 * Instantiates one of the helper modules that run alongside SQLite, and returns its exports. Their
 * sources are the .wat files in this directory.
 */
export function instantiate(
  name: keyof typeof smallModules,
  imports: Imports,
): Record<string, WebAssembly.ExportValue> {
  const module =
    compiled.get(name) ?? new WebAssembly.Module(Buffer.from(smallModules[name], 'base64'));
  compiled.set(name, module);
  return new WebAssembly.Instance(module, { js: imports }).exports;
}
