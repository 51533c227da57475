import t from 'tap';
import { escapedBreaks, jsonText } from '../../src/base/json.ts';

t.test('the shortcut for plain strings leaves no character unescaped', async (t) => {
  const texts = Array.from({ length: 0x10000 }, (_, code) => `a${String.fromCharCode(code)}b`);
  t.same(
    texts.filter((text) => jsonText(text) !== escapedBreaks(JSON.stringify(text))),
    [],
  );
});
