import t from 'tap';
import { maxResultBytes } from '../../src/changes/live/live-query.ts';
import { createPageStore, memoryForData } from '../../src/server/create-page-store.ts';
import { sessionLimits } from '../../src/server/daemon-options.ts';
import { enforcedMemoryLimit, loadConfig } from '../../src/settings/config.ts';

const MIB = 1024 ** 2;

t.test('a limit that cannot work is refused with the smallest one that can', async (t) => {
  t.throws(() => loadConfig({ memoryLimit: '64MiB' }, {}), /64MiB is too small: .* is 320MiB/);
  t.equal(loadConfig({}, { DQLITED_MEMORY_LIMIT: '320MiB' }).memoryLimit, 320 * MIB);
  const withCache = (memoryLimit: string) => loadConfig({ memoryLimit, memory: '1GiB' }, {});
  t.throws(() => withCache('1311MiB'), /too small for --memory 1GiB: .* is 1312MiB/);
  t.equal(memoryForData(withCache('1312MiB')), 1024 * MIB);
});

t.test(
  'a limit lowers defaults, never raises them, and leaves explicit settings alone',
  async (t) => {
    const config = loadConfig({ memoryLimit: '512MiB', maxValueSize: '100MiB' }, {});
    t.has(config, { sqlThreads: 4, maxClientMemory: 40 * MIB, maxValueSize: 100 * MIB });
    t.equal(memoryForData(config), 80 * MIB);
    const large = loadConfig({ memoryLimit: '1TiB' }, {});
    t.same(sessionLimits(large), sessionLimits(loadConfig({}, {})));
  },
);

t.test('a live result of --max-message-size fits by default', async (t) => {
  const { maxLiveMemory } = loadConfig({ maxMessageSize: '400MiB' }, {});
  t.ok(maxResultBytes(maxLiveMemory) >= 400 * MIB);
  const explicit = loadConfig({ maxMessageSize: '400MiB', maxLiveMemory: '8MiB' }, {});
  t.equal(explicit.maxLiveMemory, 8 * MIB);
});

t.test('the limit of a cgroup is enforced if it would be a valid --memory-limit', async (t) => {
  const enforced = (mib, flags = {}) =>
    enforcedMemoryLimit({ config: { ...loadConfig(flags, {}), cgroupMemory: mib * MIB } });
  t.equal(enforced(512), 512 * MIB);
  t.equal(enforced(512, { memoryLimit: '400MiB' }), 400 * MIB);
  t.equal(enforced(256), undefined);
  t.equal(enforced(512, { memory: '400MiB' }), undefined);
});

t.test('the limit of a cgroup shrinks the cache, but no limit on clients', async (t) => {
  const plain = loadConfig({}, {});
  const contained = { ...plain, cgroupMemory: 512 * MIB };
  const store = createPageStore(contained, '.', t.error);
  t.equal(store.memory.maxFrames * 4096, 80 * MIB);
  t.same(store.capacity, createPageStore(plain, '.', t.error).capacity);
  t.same(sessionLimits(contained), sessionLimits(plain));
});
