import t from 'tap';
import { cgroupMemoryLimit } from '../../../src/runtime/process/cgroup-memory.ts';

function limitWith(groups: string, files: Record<string, string>) {
  const read = (path: string) =>
    path === '/proc/self/cgroup' ? groups : (files[path.replace('/sys/fs/cgroup/', '')] ?? '');
  return cgroupMemoryLimit(read, 10_000);
}

t.test('cgroup v2: the lowest limit of the group and its ancestors counts', async (t) => {
  const groups = '0::/system.slice/dqlited.service\n';
  const own = 'system.slice/dqlited.service/memory.max';
  t.equal(limitWith(groups, { [own]: '512\n' }), 512);
  t.equal(limitWith(groups, { [own]: 'max\n', 'system.slice/memory.max': '700\n' }), 700);
  t.equal(limitWith(groups, { [own]: '512\n', 'system.slice/memory.high': '400\n' }), 400);
  t.equal(limitWith(groups, { [own]: 'max\n' }), undefined);
  t.equal(limitWith('0::/\n', { 'memory.max': '512\n' }), 512);
});

t.test(
  'cgroup v1: only the memory controller counts, also at the root of a container',
  async (t) => {
    const groups = '5:cpu,cpuacct:/other\n4:memory:/docker/abc\n0::/\n';
    t.equal(limitWith(groups, { 'memory/docker/abc/memory.limit_in_bytes': '512\n' }), 512);
    t.equal(limitWith(groups, { 'memory/memory.limit_in_bytes': '600\n' }), 600);
    t.equal(limitWith(groups, { 'memory/other/memory.limit_in_bytes': '600\n' }), undefined);
    const unlimited = { 'memory/memory.limit_in_bytes': '9223372036854771712\n' };
    t.equal(limitWith(groups, unlimited), undefined);
  },
);

t.test('a system without cgroups has no limit', async (t) => {
  t.equal(limitWith('', {}), undefined);
});
