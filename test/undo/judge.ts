import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Test } from 'tap';
import { temporaryDirectory } from '../support/daemon.ts';

const maxWrong = 3;

/**
 * Starts judge.py, and counts its verdicts.
 * @param answer returns the script for the database images in a directory
 */
export async function judgeFor(t: Test, answer = undefined) {
  const directory = await temporaryDirectory(t);
  const child = spawn('python3', [join(import.meta.dirname, 'judge.py'), directory], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  t.teardown(() => void child.kill());
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const exchange = async (message) => {
    child.stdin.write(`${JSON.stringify(message)}\n`);
    return JSON.parse((await lines.next()).value);
  };
  const totals = { independent: 0, merged: 0, refused: 0, empty: 0, renumbered: 0 };
  const wrong = [];
  return {
    totals,
    wrong,
    /** Whether to continue until `count` mistakes that changed something have been judged. */
    wants: (count) =>
      wrong.length < maxWrong && totals.independent + totals.merged + totals.refused < count,
    judge: async (outcome) => {
      let reply = await exchange(outcome);
      while (!Array.isArray(reply)) reply = await exchange(await answer(directory, reply));
      const [verdict, ...notes] = reply;
      for (const note of notes) totals[note]++;
      const { err, hasSecondFailed, later, mistake, seed } = outcome;
      if (verdict === 'empty' || (verdict in totals && !hasSecondFailed)) totals[verdict]++;
      else wrong.push({ seed, verdict, err, mistake, later });
    },
  };
}
