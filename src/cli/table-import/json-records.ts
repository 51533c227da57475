import { parse } from 'lossless-json';
import type { SourceText } from './source-text.ts';
import { badLine, type Chunk, countOf, maxRowLength, shown } from './table.ts';

/** An object of a file. Its numbers are `LosslessNumber`s. */
export type JsonRecord = Readonly<Record<string, unknown>>;

/** The parser calls itself for each level. SQLite's functions for JSON have the same limit. */
const maxDepth = 1000;

/** Reads the objects of a JSON array, or objects that follow each other, as in JSON Lines. @throws Failure */
export async function* jsonRecords(source: SourceText): AsyncGenerator<Chunk<JsonRecord>> {
  const cutter = new ObjectCutter(source.name);
  for await (const text of source.chunks()) {
    const objects = cutter.cut(text);
    const rows = objects.map(({ line, text }) => parsed(text, source.name, line));
    yield { rows, lineOf: (row) => objects[row]?.line ?? 0 };
  }
  cutter.end();
}

function parsed(text: string, file: string, line: number): JsonRecord {
  try {
    return parse(text) as JsonRecord;
  } catch (error) {
    const [, cause = String(error), position] =
      /^(.*) at position (\d+)$/s.exec((error as Error).message) ?? [];
    throw badLine(
      file,
      line + countOf(text.slice(0, Number(position)), '\n'),
      `no valid JSON (${cause})`,
    );
  }
}

/** What may come between objects: where a character leads. `{` leads there after the whole object. */
const transitions = {
  start: { '[': 'arrayStart', '{': 'lines' },
  lines: { '{': 'lines' },
  arrayStart: { '{': 'afterElement', ']': 'afterArray' },
  afterElement: { ',': 'afterComma', ']': 'afterArray' },
  afterComma: { '{': 'afterElement' },
  // Programs that fetch pages print an array for each.
  afterArray: { '[': 'arrayStart' },
} as const;

type Place = keyof typeof transitions;

/** Finds where the objects of a text begin and end, so that the parser gets one at a time. */
class ObjectCutter {
  readonly #file: string;
  #place: Place = 'start';
  #line = 1;
  /** The beginning of the present object, from earlier chunks. */
  #begun = '';
  #firstLine = 1;
  #depth = 0;
  #inString = false;
  #isEscaped = false;

  constructor(file: string) {
    this.#file = file;
  }

  /** Returns the objects that end in this chunk. */
  cut(text: string): { text: string; line: number }[] {
    const objects = [];
    let start = 0;
    for (let at = 0; at < text.length; at++) {
      const character = text.charAt(at);
      if (this.#inString) this.#takeInString(character);
      else if (character === '\n') this.#line++;
      else if (this.#depth === 0) {
        this.#takeBetween(text, at);
        start = at;
      } else if (this.#takeInObject(character)) {
        objects.push({ text: this.#begun + text.slice(start, at + 1), line: this.#firstLine });
        this.#begun = '';
      }
    }
    if (this.#depth > 0) this.#begun += text.slice(start);
    if (this.#begun.length > maxRowLength) {
      const cause = `an object of more than ${maxRowLength} characters, or one that is never closed`;
      throw badLine(this.#file, this.#firstLine, cause);
    }
    return objects;
  }

  end(): void {
    if (this.#depth > 0) throw badLine(this.#file, this.#firstLine, 'an object is never closed');
    if (['start', 'lines', 'afterArray'].includes(this.#place)) return;
    throw badLine(this.#file, this.#line, 'the file ends before the "]" of its array');
  }

  #takeInString(character: string): void {
    if (character === '\n')
      throw badLine(this.#file, this.#line, 'no valid JSON (a string is not closed)');
    this.#inString = this.#isEscaped || character !== '"';
    this.#isEscaped = !this.#isEscaped && character === '\\';
  }

  /** Returns whether the object ends. */
  #takeInObject(character: string): boolean {
    if (character === '"') this.#inString = true;
    else if (character === '}' || character === ']') this.#depth--;
    else if ((character === '{' || character === '[') && ++this.#depth > maxDepth) {
      throw badLine(this.#file, this.#line, `more than ${maxDepth} levels of objects and arrays`);
    }
    return this.#depth === 0;
  }

  #takeBetween(text: string, at: number): void {
    const character = text.charAt(at);
    if (character.trim() === '') return;
    const allowed: Readonly<Record<string, Place>> = transitions[this.#place];
    const next = allowed[character];
    if (next === undefined) {
      const found = shown(
        text
          .slice(at)
          .split(/[\r\n]/, 1)
          .join(),
      );
      const expected = Object.keys(allowed).map(shown).join(' or ');
      throw badLine(
        this.#file,
        this.#line,
        `${found} where ${expected} must come: each row is a JSON object`,
      );
    }
    this.#place = next;
    this.#firstLine = this.#line;
    if (character === '{') this.#depth = 1;
  }
}
