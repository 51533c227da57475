/** A run of text in one style. `style` is an ANSI style code (1 bold, 2 dim, 31 red, …), or 0. */
export interface Piece {
  readonly text: string;
  readonly style: number;
}

export type Line = readonly Piece[];

/**
 * Returns the lines that a terminal shows after `output`. Supports only what `dqlited demo` needs:
 * the cursor moves up by whole lines, and every line is written from its start.
 */
export function screenAfter(output: string): Line[] {
  const lines: Piece[][] = [[]];
  let row = 0;
  let style = 0;
  let isAtBeginning = true;
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern matches terminal control sequences
  const tokens = output.matchAll(/\u001b\[([?\d]*)(\w)|\n|[^\u001b\r\n]+/g);
  for (const [token, numbers, command] of tokens) {
    if (command === 'm') style = endsStyle(Number(numbers)) ? 0 : Number(numbers);
    else if (command === 'A' || token === '\n') {
      row += command === 'A' ? -Number(numbers) : 1;
      isAtBeginning = true;
    } else if (command === undefined || command === 'K') {
      if (isAtBeginning) lines[row] = [];
      if (command === undefined) lines[row]?.push({ text: token, style });
      isAtBeginning = false;
    }
  }
  const last = lines.findLastIndex((line) => line?.length > 0);
  return Array.from({ length: last + 1 }, (_, i) => lines[i] ?? []);
}

/** 0 resets everything, 22 resets bold and dim, and 39 resets the colour. */
function endsStyle(number: number): boolean {
  return [0, 22, 39].includes(number);
}
