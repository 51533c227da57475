import { escapedBreaks, jsonText } from '../../base/json.ts';

/*
 * Format 2 stores each event once for both output formats. Values are JSON, except that blobs and
 * text that is not valid UTF-8 are Base64 strings preceded by a type mark. A mark starts with a
 * control character, which never occurs unescaped in JSON.
 */

const markByte = 0x01;
export const blobMark = '\x01b';
export const rawTextMark = '\x01t';

/** `json` renders values as in the responses to SQL queries. `typed` is lossless. */
export const valueFormats = ['json', 'typed'] as const;
export type ValueFormat = (typeof valueFormats)[number];

const quoteByte = 0x22;
const blobOpening = Buffer.from('{"base64":');
const rawTextOpening = Buffer.from('{"textBase64":');
const closing = Buffer.from('}');

/**
 * Appends stored events to `pieces`. Values whose JSON depends on the output format are stored with
 * a marker, and are rendered here in the given format.
 */
export function renderValues(events: Buffer, format: ValueFormat, pieces: Buffer[]): void {
  let copied = 0;
  for (let at = events.indexOf(markByte); at >= 0; at = events.indexOf(markByte, copied)) {
    pieces.push(events.subarray(copied, at));
    const isBlob = events[at + 1] === blobMark.charCodeAt(1);
    const start = at + blobMark.length;
    copied = events.indexOf(quoteByte, start + 1) + 1 || events.length;
    const quoted = events.subarray(start, copied);
    if (format === 'typed') pieces.push(isBlob ? blobOpening : rawTextOpening, quoted, closing);
    else pieces.push(isBlob ? quoted : decodedText(quoted));
  }
  pieces.push(copied === 0 ? events : events.subarray(copied));
}

/**
 * The Unicode line breaks. Release 0.2.0 stored these characters unescaped in feed records, and
 * some clients would split a JSON line at them.
 */
const lineBreaks = ['\u0085', '\u2028', '\u2029'].map((character) => Buffer.from(character));

/** Escapes the Unicode line breaks in format 1 events. */
export function withoutLineBreaks(events: Buffer): Buffer {
  const hasBreak = lineBreaks.some((bytes) => events.includes(bytes));
  return hasBreak ? Buffer.from(escapedBreaks(events.toString())) : events;
}

function decodedText(quoted: Buffer): Buffer {
  const bytes = Buffer.from(quoted.toString('latin1', 1, quoted.length - 1), 'base64');
  return Buffer.from(jsonText(bytes.toString()));
}
