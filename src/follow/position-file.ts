import { renameSync, writeFileSync } from 'node:fs';
import type { VersionLine } from '../protocol/page-feed.ts';

/** Replacing a file costs more than applying a small commit, so it happens at most this often. */
const periodMs = 10;

/** Writes FILE-position, which never claims more than readers can see. */
export class PositionFile {
  readonly #path: string;
  readonly #onError: (error: unknown) => void;
  #text = '';
  #written = '';
  #timer: NodeJS.Timeout | undefined;

  constructor(file: string, onError: (error: unknown) => void) {
    this.#path = `${file}-position`;
    this.#onError = onError;
  }

  /** Call this once readers can see the version. */
  set({ currentAt, index }: VersionLine): void {
    // A server whose clock is ahead must not make the file look fresh for longer.
    const time = new Date(Math.min(currentAt, Date.now()));
    this.#text = `${JSON.stringify({ index, currentAt: time })}\n`;
    if (this.#timer === undefined) this.#write();
  }

  #write(): void {
    this.#timer = undefined;
    if (this.#text === this.#written) return;
    try {
      writeFileSync(`${this.#path}-new`, this.#text);
      renameSync(`${this.#path}-new`, this.#path);
      this.#written = this.#text;
      this.#timer = setTimeout(() => this.#write(), periodMs);
    } catch (error) {
      this.#onError(error);
    }
  }
}
