import { UsageError } from '../base/errors.ts';
import type { MappedFile } from './mapped-file.ts';

const INTERVAL_MS = 1000;

const advice =
  'If it reports "file is not a database", it has its own copy of SQLite and must load the extension that `dqlited run --print-extension` names. Otherwise check that --map names the path that it opens';

/** Warns when a program bypasses the extension, and restores placeholders that it deletes. */
export class PlaceholderWatch {
  readonly #files: readonly MappedFile[];
  readonly #warn: (message: string) => void;
  readonly #warned = new Set<string>();
  readonly #timer = setInterval(() => this.#check(false), INTERVAL_MS);

  constructor(files: readonly MappedFile[], warn: (message: string) => void) {
    this.#files = files;
    this.#warn = warn;
  }

  /** Called when the program has exited, or could not be started. */
  stop(hasRun: boolean): void {
    clearInterval(this.#timer);
    this.#check(hasRun && !this.#files.some(({ wasOpened }) => wasOpened));
  }

  #check(openedNothing: boolean): void {
    for (const file of this.#files) {
      if (file.isDisturbed) this.#restore(file);
      else if (openedNothing || (!file.wasOpened && file.wasReadDirectly)) {
        this.#warnOnce(`the program has not opened ${file.shown} through dqlited. ${advice}`);
      }
    }
  }

  #restore(file: MappedFile): void {
    try {
      file.place();
      this.#warnOnce(
        `${file.shown} was deleted, but it is only a placeholder: \`dqlited database drop ${file.database}\` deletes the data`,
      );
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      this.#warnOnce(error.message);
    }
  }

  #warnOnce(message: string): void {
    if (!this.#warned.has(message)) this.#warn(message);
    this.#warned.add(message);
  }
}
