import t from 'tap';
import { parsePointInTime } from '../../src/cli/point-in-time.ts';

// biome-ignore lint/style/noProcessEnv: the zone of the machine
process.env.TZ = 'America/New_York';
const read = (text) => new Date(parsePointInTime(text, Date.UTC(2026, 11, 17, 12))).toISOString();

t.test('a moment is read in its zone, or in that of the machine', async (t) => {
  for (const [text, moment] of Object.entries({
    '2026-01-05': '2026-01-05T05:00:00.000Z',
    '2026-07-05 9:30': '2026-07-05T13:30:00.000Z',
    '2026-07-05 12:30 AM': '2026-07-05T04:30:00.000Z',
    '2026-01-05T10:00:20.5Z': '2026-01-05T10:00:20.500Z',
    '2026-01-05 10:00:20.123456 +0530': '2026-01-05T04:30:20.123Z',
    '2026-01-05 10:00 (UTC)': '2026-01-05T10:00:00.000Z',
    '2026-01-05 10:00 PST': '2026-01-05T18:00:00.000Z',
    '2026-07-05 10:00 Europe/Berlin': '2026-07-05T08:00:00.000Z',
    '2026-11-01 01:30-05:00': '2026-11-01T06:30:00.000Z',
    '2028-02-29 00:00Z': '2028-02-29T00:00:00.000Z',
    '10 minutes ago': '2026-12-17T11:50:00.000Z',
    '1h 30m ago': '2026-12-17T10:30:00.000Z',
    'an hour ago': '2026-12-17T11:00:00.000Z',
  })) {
    t.equal(read(text), moment, text);
  }
});

t.test('a text that names no moment, or two, is refused', async (t) => {
  for (const [text, why] of Object.entries({
    '2026-11-31 10:00': /no day 2026-11-31/,
    '2026-02-29': /no day/,
    '2026-01-05 25:00': /no time 25:00/,
    '2026-11-01 01:30': /occurs twice: write -04:00 .* -05:00/,
    '2026-10-25 02:30 Europe/Berlin': /occurs twice/,
    '2026-03-08 02:30': /does not exist/,
    '2026-01-05 10:00 (CET)': /not a known time zone/,
    '2026-01-05 10:00 CST': /not a known time zone/,
    '2026-01-05 10:00 Europe/Nowhere': /not a known time zone/,
    '3 months ago': /must be like/,
    yesterday: /must be like/,
  })) {
    t.throws(() => read(text), why, text);
  }
});
