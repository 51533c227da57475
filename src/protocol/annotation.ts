import { type Allocate, encodeCommand } from './commands.ts';
import { padded, wordBytes } from './words.ts';

/**
 * What a `WriteRecorder` asks the log to do with a transaction. The core does not interpret the note.
 * It logs the text in an `open` command, which has no effect on any server, just before the
 * transaction's last entry.
 */
export interface Annotation {
  /** Whether the transaction must not share its log entry. */
  readonly standsAlone: boolean;
  readonly note?: {
    readonly text: string;
    /** Whether the note says so little that a flag can replace it. See `isAnnotatedCommand`. */
    readonly isBlank: boolean;
  };
}

/** Encodes the command that carries a note about the database `name`. */
export function encodeNote(name: string, text: string, allocate: Allocate): Buffer {
  const head = encodeCommand({ kind: 'open', name }, Buffer.allocUnsafe);
  const command = allocate(head.length + padded(Buffer.byteLength(text) + 1)).fill(0);
  command.write(text, head.copy(command));
  return command;
}

/** Returns the text of the note in an encoded `open` command, if there is one. */
export function noteIn(command: Buffer): string | undefined {
  const start = padded(command.indexOf(0, wordBytes) + 1);
  if (start >= command.length) return undefined;
  return command.toString('utf8', start, command.indexOf(0, start));
}
