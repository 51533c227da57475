/** The servers' CPU time for copying a small template that has a quota. */
import { compare, forEach, type Side, type Site, startSite } from './site.ts';

export const signUpsPerRound = 200;
const callsAtOnce = 4;

/** Creates the database `template`, which has three pages. */
export async function addTemplate({ client }: Site): Promise<void> {
  await client.database('template').exec(`
    CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT, due INTEGER);
    CREATE INDEX by_due ON notes (due);
    INSERT INTO notes VALUES (1, 'Welcome', NULL)`);
  await client.configure('template', { 'max-size': '100MB' });
}

/** Each round drops its tenants afterwards, so that their number stays the same. */
export function signUps({ client, meter }: Site): Side {
  return async () => {
    await meter().untilQuiet();
    const used = meter();
    await forEach(signUpsPerRound, callsAtOnce, (i) => client.copy('template', `new-${i}`));
    const { cpuMs } = used.usage();
    await forEach(signUpsPerRound, 32, (i) => client.drop(`new-${i}`));
    return cpuMs / signUpsPerRound;
  };
}

/** Compares one server of this checkout with one of another. */
export async function compareSignUps(checkout: string, rounds: number): Promise<void> {
  const [now, before] = await Promise.all([startSite(1), startSite(1, { checkout })]);
  try {
    await Promise.all([now, before].map(addTemplate));
    await compare('a sign-up, beside the earlier build', signUps(now), signUps(before), rounds);
  } finally {
    await Promise.all([now.stop(), before.stop()]);
  }
}
