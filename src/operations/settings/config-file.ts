import { readFileSync } from 'node:fs';
import { isMap, isScalar, isSeq, type Pair } from 'yaml';
import { textOfFile } from '../../base/text-file.ts';
import { parseYaml, scalarText, type YamlFile } from '../../base/yaml-file.ts';
import { fileKeyOf, type SettingName, settingNamed, settingOf } from './options.ts';

/** A setting as it stands in the file. */
export interface FileSetting {
  readonly text: string;
  /** For messages: `id in cluster.yaml`. */
  readonly spelling: string;
}

/** What the reader has to tell. After a problem the server does not start. */
export interface Remarks {
  readonly problems: string[];
  readonly warnings: string[];
}

/** The settings in a configuration file, as text. */
export function readConfigFile(path: string, remarks: Remarks): Map<SettingName, FileSetting> {
  const found = new Map<SettingName, FileSetting>();
  const file = readYaml(path, remarks.problems);
  if (file === undefined || file.contents === null) return found;
  if (!isMap(file.contents)) {
    remarks.problems.push(`${path} must hold "name: value" lines, with a blank behind the colon`);
    return found;
  }
  for (const { key, node, line } of entriesOf(file, file.contents.items, '')) {
    const name = settingNamed(key);
    const text = isSeq(node) ? node.items.map(scalarText).join(',') : scalarText(node);
    if (name === undefined || name === 'config') {
      remarks.problems.push(
        `${path}, line ${line}, holds "${key}", which is no setting: see docs/configuration.md`,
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

/** `backup: { to: … }` is the same as `backup-to: …`. */
function* entriesOf(
  file: YamlFile,
  pairs: readonly Pair[],
  prefix: string,
): Generator<{ readonly key: string; readonly node: unknown; readonly line: number }> {
  for (const { key: keyNode, value: node } of pairs) {
    const key = `${prefix}${scalarText(keyNode) ?? ''}`;
    if (isMap(node)) yield* entriesOf(file, node.items, `${key}-`);
    else yield { key, node, line: file.lineOf(isScalar(keyNode) ? keyNode : node) };
  }
}
