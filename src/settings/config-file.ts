import { readFileSync } from 'node:fs';
import type { Pair } from 'yaml';
import { loadYaml } from '../base/load-yaml.cjs';
import { textOfFile } from '../base/text-file.ts';
import { parseYaml, scalarText, type YamlFile } from '../base/yaml-file.ts';
import { fileKeyOf, type SettingName, settingNamed, settingOf } from './options.ts';

/** An unparsed setting from the configuration file. */
export interface FileSetting {
  readonly text: string;
  /** How error messages refer to the setting, for example `id in cluster.yaml`. */
  readonly spelling: string;
}

/**
 * Collects diagnostics while the settings are read. Any problem prevents the server from starting.
 */
export interface Diagnostics {
  readonly problems: string[];
  readonly warnings: string[];
}

/** Reads the configuration file and returns its settings as unparsed strings. */
export function readConfigFile(path: string, remarks: Diagnostics): Map<SettingName, FileSetting> {
  const found = new Map<SettingName, FileSetting>();
  const file = readYaml(path, remarks.problems);
  if (file === undefined || file.contents === null) return found;
  const { isMap, isSeq } = loadYaml();
  if (!isMap(file.contents)) {
    remarks.problems.push(`${path} must hold "name: value" lines, with a space after the colon`);
    return found;
  }
  for (const { key, node, line } of entriesOf(file, file.contents.items, '')) {
    const name = settingNamed(key);
    const text = isSeq(node) ? node.items.map(scalarText).join(',') : scalarText(node);
    if (name === undefined || name === 'config') {
      remarks.problems.push(
        `${path}, line ${line}, holds "${key}", which is not a setting: see docs/reference/configuration.md`,
      );
    } else if (text === undefined) {
      remarks.problems.push(`${key} in ${path} must be ${settingOf(name).kind.allowed}`);
    } else {
      if (found.has(name)) {
        remarks.warnings.push(`${path} has ${fileKeyOf(name)} twice: line ${line} counts`);
      }
      found.set(name, { text, spelling: `${key} in ${path}` });
    }
  }
  return found;
}

function readYaml(path: string, problems: string[]): YamlFile | undefined {
  let text: string;
  try {
    text = textOfFile(readFileSync(path));
  } catch (error) {
    problems.push(`cannot read the configuration file: ${(error as Error).message}`);
    return undefined;
  }
  const file = parseYaml(text);
  if (file.mistake === undefined) return file;
  problems.push(`${path}, line ${file.mistake.line}: ${file.mistake.what}`);
  return undefined;
}

/** Flattens nested mappings, so that `backup: { to: … }` is equivalent to `backup-to: …`. */
function* entriesOf(
  file: YamlFile,
  pairs: readonly Pair[],
  prefix: string,
): Generator<{ readonly key: string; readonly node: unknown; readonly line: number }> {
  const { isMap, isScalar } = loadYaml();
  for (const { key: keyNode, value: node } of pairs) {
    const key = `${prefix}${scalarText(keyNode) ?? ''}`;
    if (isMap(node)) yield* entriesOf(file, node.items, `${key}-`);
    else yield { key, node, line: file.lineOf(isScalar(keyNode) ? keyNode : node) };
  }
}
