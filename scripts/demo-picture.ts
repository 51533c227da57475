/**
 * Generates docs/pictures/demo.svg, a screenshot of `dqlited demo` after its leader has been
 * killed. Requires `script` from util-linux, which gives the demo a terminal.
 *
 * Usage: node --import=tsx scripts/demo-picture.ts
 */
import { spawn } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { type Line, screenAfter } from './manual/terminal-screen.ts';

const command = './bin/dqlited demo';
const [beforeKillMs, afterKillMs] = [4500, 4500];

const columnWidth = 8.4;
const rowHeight = 19;
const margin = 18;
const baseline = 14;
const font = 'ui-monospace, SFMono-Regular, Menlo, Consolas, "DejaVu Sans Mono", monospace';
const bars = '▁▂▃▄▅▆▇█';
/** The window has its own dark background, so that it looks the same on light and dark pages. */
const colours = { background: '#161b22', border: '#484f58', text: '#e6edf3' };
/** Colours by ANSI style code. 2 is dim. */
const styles: Readonly<Record<number, string>> = {
  2: '#8b949e',
  31: '#ff7b72',
  32: '#56d364',
  33: '#e3b341',
  36: '#76e3ea',
};

/** Runs the demo, kills its leader, and returns all terminal output. */
async function record(): Promise<string> {
  const line = `env -u NO_COLOR TERM=xterm ${command}`;
  const child = spawn('script', ['-qfec', line, '/dev/null'], {
    cwd: join(import.meta.dirname, '..'),
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text;
  });
  const ended = new Promise((resolve) => child.once('close', resolve));
  while (!output.includes('writes acknowledged') && child.exitCode === null) await pause(50);
  await pause(beforeKillMs);
  child.stdin.write('k');
  await pause(afterKillMs);
  child.stdin.write('\u0003');
  const code = await ended;
  if (code !== 0) throw new Error(`the demo ended with exit code ${code}:\n${output}`);
  return output;
}

function pictureOf(lines: readonly Line[]): string {
  const columns = Math.max(
    ...lines.map((line) => line.reduce((sum, { text }) => sum + text.length, 0)),
  );
  const width = Math.ceil(columns * columnWidth + 2 * margin);
  const height = lines.length * rowHeight + 2 * margin;
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" font-family='${font}' font-size="14">
<title>dqlited demo: the leader is dead, another server leads, and no acknowledged write is lost</title>
<rect x="0.5" y="0.5" width="${width - 1}" height="${height - 1}" rx="8" fill="${colours.background}" stroke="${colours.border}"/>
${lines.flatMap(drawLine).join('\n')}
</svg>
`;
}

function drawLine(line: Line, row: number): string[] {
  const y = margin + row * rowHeight;
  let column = 0;
  return line.flatMap(({ text, style }) => {
    const x = round(margin + column * columnWidth);
    column += text.length;
    const fill = styles[style] ?? colours.text;
    if (text.trim() === '') return [];
    if ([...text].some((character) => bars.includes(character))) return drawBars(text, x, y, fill);
    const weight = style === 1 ? ' font-weight="bold"' : '';
    // Stretch or squeeze the text to exactly the width of the terminal columns that it occupies, so
    // that it lines up whichever font the viewer has.
    const length = `textLength="${round(text.length * columnWidth)}"`;
    return `<text x="${x}" y="${y + baseline}" fill="${fill}" ${length}${weight} xml:space="preserve">${escaped(text)}</text>`;
  });
}

/** Draws block characters as rectangles, because few fonts render them at consistent heights. */
function drawBars(text: string, x: number, y: number, fill: string): string[] {
  return [...text].flatMap((character, i) => {
    const height = ((bars.indexOf(character) + 1) / bars.length) * (rowHeight - 3);
    if (height === 0) return [];
    const position = `x="${round(x + i * columnWidth)}" y="${round(y + rowHeight - 2 - height)}"`;
    return `<rect ${position} width="${columnWidth - 1}" height="${round(height)}" fill="${fill}"/>`;
  });
}

function escaped(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;');
}

function round(value: number): number {
  return Math.round(value * 10) / 10;
}

const prompt: Line = [
  { text: '$ ', style: 2 },
  { text: command, style: 1 },
];
const directory = join(import.meta.dirname, '../docs/pictures');
mkdirSync(directory, { recursive: true });
writeFileSync(join(directory, 'demo.svg'), pictureOf([prompt, ...screenAfter(await record())]));
