import dns from 'node:dns';
import { Socket } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import t from 'tap';
import { attemptDelayMs, connectToHost } from '../../src/wire/dialing/connect-to-host.ts';
import { freshForMs, maxNames, patienceMs, Resolver } from '../../src/wire/dialing/resolver.ts';
import { lookupError, systemLookup } from '../../src/wire/dialing/system-lookup.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';
import { until } from '../support/until.ts';

const [a, b, c] = ['10.0.0.1', '10.0.0.2', '10.0.0.3'];

/** A resolver and sockets that do nothing until the test says so. */
function world() {
  const clock = new VirtualClock();
  const lookups = [];
  const resolver = new Resolver(
    () => new Promise((resolve, reject) => lookups.push({ resolve, reject })),
    clock,
  );
  const pass = async (ms = 0) => {
    await nextTurn();
    for (const end = clock.now() + ms; clock.runNext(end); ) await nextTurn();
  };
  const answer = (...ips: string[]) => {
    if (ips.length > 0) lookups.at(-1).resolve(ips);
    else lookups.at(-1).reject(lookupError('db', 'EAI_AGAIN'));
    return pass();
  };
  const dial = () => {
    const sockets = new Map<string, Socket>();
    const attempt = new AbortController();
    const open = (ip: string) => sockets.set(ip, new Socket()).get(ip);
    const outcome = connectToHost('db', resolver, open, attempt.signal).catch((error) => error);
    const fail = (ip: string, code: string) =>
      sockets.get(ip).emit('error', Object.assign(new Error(code), { code }));
    return {
      sockets,
      outcome,
      fail,
      tried: () => [...sockets.keys()],
      abort: () => attempt.abort(),
    };
  };
  return { answer, clock, dial, lookups, pass, resolver };
}

t.test('addresses race in alternating families, and the winner goes first next time', async (t) => {
  const { answer, dial, pass } = world();
  const first = dial();
  await answer('fd00::1', 'fd00::2', a);
  await pass(attemptDelayMs - 1);
  t.strictSame(first.tried(), ['fd00::1']);
  await pass(1);
  first.fail(a, 'ECONNREFUSED');
  t.strictSame(first.tried(), ['fd00::1', a, 'fd00::2'], 'a refusal costs no time');
  first.sockets.get('fd00::2').emit('connect');
  t.equal(await first.outcome, first.sockets.get('fd00::2'));
  first.abort();
  t.strictSame(
    [...first.sockets.values()].map(({ destroyed }) => destroyed),
    [true, true, false],
  );
  await pass(freshForMs);
  const second = dial();
  await answer('fd00::1', 'fd00::2', a);
  t.strictSame(second.tried(), ['fd00::2']);
  await pass(freshForMs);
  const renumbered = dial();
  await answer('fd00::1', 'fd00::3', a);
  t.strictSame(renumbered.tried(), ['fd00::3'], 'failed addresses stay last when the name changes');
});

t.test('attempts with a short timeout get through a list of silent addresses', async (t) => {
  const { answer, dial } = world();
  for (const ip of [a, b, c]) {
    const attempt = dial();
    await answer(a, b, c);
    attempt.abort();
    t.strictSame(attempt.tried(), [ip]);
    t.match(await attempt.outcome, { step: 'connection', code: 'ETIMEDOUT' });
  }
});

t.test('an abandoned lookup leaves no timer, and its answer serves the next attempt', async (t) => {
  const { answer, clock, dial, lookups, pass } = world();
  for (const attempt of [dial(), dial()]) {
    attempt.abort();
    t.match(await attempt.outcome, { step: 'lookup' });
  }
  t.notOk(clock.runNext(2 ** 32));
  await answer(a);
  const later = dial();
  await pass();
  t.strictSame([later.tried(), lookups.length], [[a], 1]);
});

t.test('the last good addresses serve only if a lookup is slow or fails', async (t) => {
  const { answer, dial, pass, resolver } = world();
  resolver.learn('db', [a]);
  const prompt = dial();
  await answer(b);
  t.strictSame(prompt.tried(), [b]);

  await pass(freshForMs);
  const slow = dial();
  await pass(patienceMs);
  t.strictSame(slow.tried(), [b]);
  await answer(c);
  t.strictSame(slow.tried(), [b, c], 'the late answer joins the race');

  await pass(freshForMs);
  const failing = dial();
  await answer();
  failing.fail(c, 'EHOSTUNREACH');
  t.match(await failing.outcome, { step: 'lookup', code: 'EAI_AGAIN' });

  const refused = dial();
  await pass();
  refused.fail(c, 'ECONNREFUSED');
  t.match(await refused.outcome, { step: 'connection' }, 'DNS is not blamed for a stopped server');
});

t.test("another thread's answer ends the wait for a lookup", async (t) => {
  const [lucky, unlucky] = [world(), world()];
  lucky.resolver.onAnswer = (host, ips) => unlucky.resolver.learn(host, ips);
  const waiting = unlucky.dial();
  lucky.resolver.refresh('db');
  await lucky.answer(a);
  t.strictSame(waiting.tried(), [a]);
});

t.test('the number of lookups in progress is limited', async (t) => {
  const { answer, lookups, resolver } = world();
  for (let n = 0; n < maxNames; n++) resolver.refresh(`db${n}`);
  await t.rejects(resolver.resolve('db'), { step: 'lookup' });
  await answer();
  resolver.refresh('db');
  t.equal(lookups.length, maxNames + 1);
});

t.test('a current address is never one that is remembered', async (t) => {
  const { answer, pass, resolver } = world();
  resolver.learn('db', [a]);
  const slow = resolver.resolveNow('db');
  await pass(10 * patienceMs);
  await answer(b);
  t.strictSame(await slow, [b]);
  await pass(freshForMs);
  const failing = t.rejects(resolver.resolveNow('db'), { step: 'lookup', code: 'EAI_AGAIN' });
  await answer();
  await failing;
});

t.test("names that DNS ignores hold one of Node's threads, and block no other name", async (t) => {
  const started = new Map<string, (...result: unknown[]) => void>();
  t.capture(dns, 'lookup', (host, _options, done) => void started.set(host, done));
  t.capture(dns.promises.Resolver.prototype, 'resolve4', async (host) => {
    throw lookupError(host, host === 'good' ? dns.NOTFOUND : dns.TIMEOUT);
  });
  const hosts = ['dead1', 'dead2', 'dead3', 'good'];
  const lookups = hosts.map((host) => systemLookup(host).catch(({ code }) => code));
  const untilStarted = (host: string) =>
    until(
      () => started.has(host),
      () => `the lookup of ${host}`,
    );
  await untilStarted('good');
  t.strictSame([...started.keys()], ['dead1', 'good']);
  started.get('good')(null, [{ address: a }]);
  for (const host of hosts.slice(0, 3)) {
    await untilStarted(host);
    started.get(host)(lookupError(host, 'EAI_AGAIN'));
  }
  t.strictSame(await Promise.all(lookups), ['EAI_AGAIN', 'EAI_AGAIN', 'EAI_AGAIN', [a]]);
});
