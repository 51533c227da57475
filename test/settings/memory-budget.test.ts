import t from 'tap';
import { maxResultBytes } from '../../src/changes/live/live-query.ts';
import { createPageStore, memoryForData } from '../../src/server/create-page-store.ts';
import { sessionLimits } from '../../src/server/daemon-options.ts';
import { enforcedMemoryLimit, loadConfig } from '../../src/settings/config.ts';

const mebibyte = 1024 ** 2;

t.test('a limit that cannot work is refused with the smallest one that can', async (t) => {
  t.throws(() => loadConfig({ memoryLimit: '64MiB' }, {}), /64MiB is too small: .* is 320MiB/);
  t.equal(loadConfig({}, { DQLITED_MEMORY_LIMIT: '320MiB' }).memoryLimit, 320 * mebibyte);
  const withCache = (memoryLimit: string) => loadConfig({ memoryLimit, memory: '1GiB' }, {});
  t.throws(() => withCache('1311MiB'), /too small for --memory 1GiB: .* is 1312MiB/);
  t.equal(memoryForData(withCache('1312MiB')), 1024 * mebibyte);
});

t.test(
  'a limit lowers defaults, never raises them, and leaves explicit settings alone',
  async (t) => {
    const config = loadConfig({ memoryLimit: '512MiB', maxValueSize: '100MiB' }, {});
    t.has(config, { sqlThreads: 4, maxClientMemory: 40 * mebibyte, maxValueSize: 100 * mebibyte });
    t.equal(memoryForData(config), 80 * mebibyte);
    const large = loadConfig({ memoryLimit: '1TiB' }, {});
    t.same(sessionLimits(large), sessionLimits(loadConfig({}, {})));
  },
);

t.test('a live result of --max-message-size fits by default', async (t) => {
  const { maxLiveMemory } = loadConfig({ maxMessageSize: '400MiB' }, {});
  t.ok(maxResultBytes(maxLiveMemory) >= 400 * mebibyte);
  const explicit = loadConfig({ maxMessageSize: '400MiB', maxLiveMemory: '8MiB' }, {});
  t.equal(explicit.maxLiveMemory, 8 * mebibyte);
});

t.test('the limit of a cgroup is enforced if it would be a valid --memory-limit', async (t) => {
  const enforced = (mib, flags = {}) =>
    enforcedMemoryLimit({ config: { ...loadConfig(flags, {}), cgroupMemory: mib * mebibyte } });
  t.equal(enforced(512), 512 * mebibyte);
  t.equal(enforced(512, { memoryLimit: '400MiB' }), 400 * mebibyte);
  t.equal(enforced(256), undefined);
  t.equal(enforced(512, { memory: '400MiB' }), undefined);
});

t.test('the limit of a cgroup shrinks the caches, but no limit on clients', async (t) => {
  const plain = loadConfig({}, {});
  const contained = { ...plain, cgroupMemory: 512 * mebibyte };
  const store = createPageStore(contained, '.', t.error);
  t.equal(store.memory.maxFrames * 4096, 80 * mebibyte);
  t.same(store.capacity, createPageStore(plain, '.', t.error).capacity);
  const shrunk = { statementCacheBytes: 10 * mebibyte, maxReplayBytes: 32 * mebibyte };
  t.same(sessionLimits(contained), { ...sessionLimits(plain), ...shrunk });
});
