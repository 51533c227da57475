// Debian machines with other projects' applications, and clients that write through them.
import { until } from '../../support/until.ts';
import { debianTreeWith } from './debian.ts';
import type { Machine } from './machine.ts';

/**
 * Returns a Debian system with these packages, whose services are not enabled. It also has curl and the
 * dependencies of our package, so that it needs no network.
 */
export const applicationsTree = (packages: readonly string[]) =>
  debianTreeWith(['curl', 'libatomic1', ...packages]);

/** Asks an application to store a name, and returns its response if it does not acknowledge that. */
export type Write = (name: string) => Promise<string | undefined>;

/** Sends a request from a machine. Returns undefined if the response matches `success`. */
export async function request(machine: Machine, options: string, success: RegExp) {
  const { output } = await machine.run(`curl --silent --show-error --include ${options}`);
  return success.test(output) ? undefined : output.slice(0, 2000);
}

export const redmine = {
  packages: ['nginx', 'puma', 'redmine', 'redmine-sqlite', 'sqlite3'],
  file: '/var/lib/dbconfig-common/sqlite3/redmine/instances/default/redmine_default',
  /** What an administrator would do in the browser to allow the REST API. */
  enableApi: `INSERT INTO settings (name, value) VALUES ('rest_api_enabled', '1');
    UPDATE users SET must_change_passwd = 0`,
  writer:
    (machine: Machine, url: string): Write =>
    (name) =>
      request(
        machine,
        `--user admin:admin -d 'project[name]=${name}&project[identifier]=${name}' ${url}/projects.json`,
        /^HTTP\S+ 201/,
      ),
  names: 'SELECT name FROM projects',
};

/** Writes distinct names through an application, and remembers what became of each request. */
export class Writer {
  readonly acknowledged: string[] = [];
  /** Maps each name that was not acknowledged to the response. */
  readonly failed = new Map<string, string>();
  readonly #write: Write;
  #count = 0;

  constructor(write: Write) {
    this.#write = write;
  }

  /** Keeps writing until `count` more writes have been acknowledged. */
  async write(count: number): Promise<void> {
    const wanted = this.acknowledged.length + count;
    const attempt = async (): Promise<boolean> => {
      const name = `entry${++this.#count}`;
      const failure = await this.#write(name);
      if (failure === undefined) this.acknowledged.push(name);
      else this.failed.set(name, failure);
      return this.acknowledged.length >= wanted;
    };
    await until(attempt, () => `${count} writes, not ${[...this.failed.values()].at(-1)}`, 5);
  }

  /** Returns the names in the output of a query, except those whose requests have failed. */
  namesIn(output: string): string[] {
    return (output.match(/^entry\d+/gm) ?? []).filter((name) => !this.failed.has(name)).sort();
  }
}
