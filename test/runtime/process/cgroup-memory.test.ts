// Plan: both-nodes

import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import t from 'tap';
import { cgroupMemoryLimit } from '../../../src/runtime/process/cgroup-memory.ts';
import { temporaryDirectory } from '../../support/daemon.ts';

const trees = await temporaryDirectory(t);
let treeCount = 0;

/** Finds the limit in a mock directory tree. Relative paths start at /sys/fs/cgroup. */
function limitWith(groups: string, files: Record<string, string>, mounts = '') {
  const root = join(trees, String(treeCount++));
  const all = { ...files, '/proc/self/cgroup': groups, '/proc/self/mountinfo': mounts };
  for (const [name, text] of Object.entries(all)) {
    const path = root + resolve('/sys/fs/cgroup', name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  }
  const read = (path) => (existsSync(root + path) ? readFileSync(root + path, 'utf8') : '');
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

t.test('cgroup v1: the limit of a pod counts, although its container cannot see it', async (t) => {
  const files = {
    'memory/memory.limit_in_bytes': '9223372036854771712\n',
    'memory/memory.stat': 'rss 5\nhierarchical_memory_limit 700\nhierarchical_memsw_limit 900\n',
  };
  t.equal(limitWith('4:memory:/kubepods/pod/abc\n', files), 700);
});

t.test('a cgroup is found wherever it is mounted, and below the root of its mount', async (t) => {
  const v1 = '30 25 0:27 /docker/abc /cg/cpu,memory ro master:9 - cgroup cgroup rw,cpu,memory\n';
  const service = { '/cg/cpu,memory/service/memory.limit_in_bytes': '300\n' };
  t.equal(limitWith('4:cpu,memory:/docker/abc/service\n', service, v1), 300);
  const v2 = '31 25 0:28 /pod /my\\040groups rw - cgroup2 cgroup2 rw\n';
  const files = { '/my groups/a/memory.max': '400\n', '/my groups/b/memory.max': '200\n' };
  t.equal(limitWith('0::/pod/a\n', files, v1 + v2), 400);
});
