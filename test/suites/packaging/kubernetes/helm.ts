/** Helm, and the charts that the tests give it. */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { parseAllDocuments } from 'yaml';
import { root } from '../../docs/page.ts';
import { condaPrograms } from '../../interop/tools.ts';
import { present } from '../images.ts';

const chartPath = 'packaging/helm/dqlited';
export const currentChart = join(root, chartPath);

/** The first release with a chart. Its installations must upgrade in place. */
export const firstRelease = { version: '0.6.0', commit: 'bdbc27e3' };

/** Installs Helm, and returns the directory that contains it. */
export function helmDirectory(): string {
  return present(condaPrograms('kubernetes-helm=4.2.0')).command;
}

/** Runs `helm template`, and returns the objects. Throws an error with Helm's message. */
export function renderChart(chart: string, release: string, values: object, ...flags: string[]) {
  const args = ['template', release, chart, '--values=-', ...flags];
  const text = execFileSync(join(helmDirectory(), 'helm'), args, {
    input: JSON.stringify(values),
    encoding: 'utf8',
    stdio: 'pipe',
    maxBuffer: 2 ** 26,
  });
  return parseAllDocuments(text, { version: '1.1' }).map((document) => {
    const [error] = document.errors;
    if (error !== undefined) throw error;
    return document.toJS();
  });
}

/** Writes the chart of `firstRelease` to a new directory, and returns that directory. */
export function extractFirstChart(directory: string): string {
  mkdirSync(directory);
  const input = execFileSync('git', ['-C', root, 'archive', `${firstRelease.commit}:${chartPath}`]);
  execFileSync('tar', ['--extract', '--directory', directory], { input });
  return directory;
}

/** Makes `directory` an application's chart, as `helm create` writes it, with this subchart. */
export function createParentChart(directory: string, subchart: string): string {
  rmSync(directory, { recursive: true, force: true });
  execFileSync(join(helmDirectory(), 'helm'), ['create', directory]);
  cpSync(subchart, join(directory, 'charts/dqlited'), { recursive: true });
  return directory;
}
