import t from 'tap';
import { editedText, withLineFeeds } from '../../packages/console/src/table/line-endings.ts';

/** Replaces a range of the textarea's contents, as typing or pasting does. */
function edit(before: string, start: number, end: number, inserted: string, stored = before) {
  const shown = withLineFeeds(before);
  const typed = shown.slice(0, start) + inserted + shown.slice(end);
  return editedText({ before, typed, caret: start + inserted.length }, stored);
}

t.test('an edit preserves the line endings around it', (t) => {
  t.equal(edit('a\r\nb\nc\rd', 7, 7, 'z'), 'a\r\nb\nc\rdz');
  t.equal(edit('a\r\nb\nc\rd', 2, 5, 'x'), 'a\r\nx\rd');
  t.equal(edit('a\r\nb\nc\rd', 0, 7, 'a\nB\nc\nd'), 'a\r\nB\nc\rd', 'even if all is pasted');
  t.equal(edit('a\r\n\nb', 1, 2, ''), 'a\nb', 'the caret tells which one was deleted');
  t.equal(edit('a\r\n\nb', 2, 3, ''), 'a\r\nb');
  t.end();
});

t.test('a new line ends like the others, or with LF', (t) => {
  t.equal(edit('a\r\nb', 3, 3, '\n'), 'a\r\nb\r\n');
  t.equal(edit('a\rb', 3, 3, '\n'), 'a\rb\r');
  t.equal(edit('a\rb\r\nc', 5, 5, '\n'), 'a\rb\r\nc\n');
  t.equal(edit('a', 1, 1, '\n'), 'a\n');
  t.end();
});

t.test('undoing an edit restores the stored text', (t) => {
  t.equal(edit('ab\nc', 1, 1, '\n', 'a\rb\nc'), 'a\rb\nc');
  t.end();
});

t.test('every edit leaves the textarea with exactly what was typed', (t) => {
  const before = 'a\r\rb\n\r\n\n\rc\n';
  const shown = withLineFeeds(before);
  for (const inserted of ['', 'x', '\n', '\n\nx\n']) {
    const wrong: string[] = [];
    for (let start = 0; start <= shown.length; start++) {
      for (let end = start; end <= shown.length; end++) {
        const typed = shown.slice(0, start) + inserted + shown.slice(end);
        if (withLineFeeds(edit(before, start, end, inserted)) !== typed) wrong.push(typed);
      }
    }
    t.strictSame(wrong, []);
  }
  t.end();
});
