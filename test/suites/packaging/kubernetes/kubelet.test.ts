// Plan: nightly "needs a kubelet", alone, real-clock, downloads

// Follows the manual's page on a real kubelet, with the Dockerfile's image and eight writers.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { parse, stringify } from 'yaml';
import { until } from '../../../support/until.ts';
import { blocksOf, root } from '../../docs/page.ts';
import { currentImage, releasedImage } from '../images.ts';
import { command } from '../machine.ts';
import { KubernetesNode } from './node.ts';
import { Operator } from './operator.ts';

t.setTimeout(3_600_000);
const timeout = 1_800_000;

const page = 'docs/operations/kubernetes.md';
const [certificates, install] = blocksOf(page, 'Install');
const [tunnel, query] = blocksOf(page, 'Connect');
const [upgrade, restart, replaceSecret] = blocksOf(page, 'Upgrade or reconfigure');
const [removeMembers, deleteVolumes] = blocksOf(page, 'Scale');
const [replaceVolume] = blocksOf(page, 'Replace a lost volume');
const [restore] = blocksOf(page, 'Restore');
const values = { ...parse(blocksOf(page, 'Install', 'yaml')[0]), oneServerPerNode: false };
const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const old = { version: '0.5.0', commit: '2687cade' };

const images = [await currentImage(), await releasedImage(old.version, old.commit)];
const node = new KubernetesNode();
t.teardown(() => node.stop());
await node.start(images);
await node.run(
  `ctr --namespace k8s.io images tag docker.io/library/dqlited:latest ${values.image}`,
);

t.test('the manifest applies over a running cluster of 0.5.0', { timeout }, async (t) => {
  const operator = new Operator(node, 'plain');
  await operator.enter();
  t.teardown(() => operator.type('kubectl delete statefulset,pods --all'));
  const path = 'packaging/kubernetes.yaml';
  const before = await command('git', '-C', root, 'show', `${old.commit}:${path}`);
  const after = readFileSync(join(root, path), 'utf8');
  /** Makes the edits that the header asks for, and adds an access file from the TLS Secret. */
  const apply = (manifest, image) => {
    const access = '- { name: DQLITED_ACCESS, value: /var/lib/dqlited-tls/access.yaml }';
    const edited = manifest
      .replace(/^( +)affinity:\n(\1 .*\n)+/m, '')
      .replace('image: dqlited', `image: ${image}`)
      .replace(/^( +)env:\n/m, `$&$1  ${access}\n`);
    operator.write('manifest.yaml', edited);
    return operator.type(`kubectl apply --warnings-as-errors --filename manifest.yaml
      kubectl rollout status statefulset/dqlited --timeout=10m`);
  };
  const addAccessFile = () => operator.write('dqlited-certs/dqlited/access.yaml', values.access);
  const versions = () =>
    operator.type('for i in 0 1 2; do kubectl exec dqlited-$i -- dqlited --version; done');

  await operator.step(t, 'install 0.5.0', 3, async (t) => {
    await operator.type(/dqlited cert init .*/.exec(before)[0]);
    addAccessFile();
    await operator.type(/kubectl create secret .*/.exec(before)[0]);
    await apply(before, `dqlited:${old.version}`);
    t.equal((await versions()).split(old.version).length - 1, 3);
    await operator.startWriters(values.image, 'dqlited');
  });

  await operator.step(t, 'upgrade from 0.5.0', 3, async (t) => {
    // The changelog says to replace the certificate, which names only three pods.
    const [, hosts] = /dqlited cert init (.*)/.exec(after);
    await operator.type(`rm -r dqlited-certs/dqlited; dqlited cert issue --server ${hosts}`);
    addAccessFile();
    await operator.type(replaceSecret);
    await apply(after, values.image);
    t.equal((await versions()).split(version).length - 1, 3);
  });

  await operator.step(t, 'a fourth replica', 4, () =>
    apply(after.replace('replicas: 3', 'replicas: 4'), values.image),
  );
});

t.test('the chart does what the manual says', { timeout }, async (t) => {
  const operator = new Operator(node, 'production');
  await operator.enter();
  const scaleTo = (replicas) => {
    operator.write('values.yaml', stringify({ ...values, replicas }));
    return operator.type(upgrade);
  };

  await operator.step(t, 'install', 3, async () => {
    operator.write('values.yaml', stringify(values));
    await operator.type(certificates + install);
    await operator.startWriters(values.image, 'dqlited-client');
  });

  await operator.step(t, 'port-forward', 3, async (t) => {
    let isOpen = false;
    operator.follow(tunnel, () => {
      isOpen = true;
    });
    await until(
      () => isOpen,
      () => 'the tunnel opens',
    );
    t.match(await operator.type(query), /1/);
    await operator.type('dqlited cert issue stranger');
    await t.rejects(operator.type(query.replace('/ops', '/stranger')), { stderr: /stranger/ });
    // Either before or after the transfer, the tunnel ends at a follower.
    await operator.type('kubectl exec dqlited-0 -- dqlited cluster transfer');
    t.match(await operator.type(query), /1/);
    const curl = 'curl --fail --cacert dqlited-certs/ca.crt https://localhost:9001/readyz';
    await t.resolves(operator.type(curl));
  });

  await operator.step(t, 'rolling restart', 3, () => operator.type(restart));

  await operator.step(t, 'killed leader', 3, () => operator.killLeader());

  await operator.step(t, 'lost volume', 3, async (t) => {
    const volume = 'kubectl get pvc data-dqlited-1 -o jsonpath={.spec.volumeName}';
    const lost = await operator.type(volume);
    t.not(lost, '');
    await operator.type(replaceVolume);
    await operator.expect(volume, (name) => name !== '' && name !== lost);
  });

  await operator.step(t, 'three to five replicas', 5, () => scaleTo(5));

  await operator.step(t, 'five to three replicas', 3, async (t) => {
    // The hardest case is that the leader and another voter have to go.
    const cluster = 'kubectl exec dqlited-0 -- dqlited cluster';
    const member = (index) => `dqlited-${index}.dqlited.default.svc:9001`;
    for (const index of [0, 1, 2]) await operator.type(`${cluster} weight ${member(index)} 1`);
    await operator.type(
      `${cluster} assign ${member(3)} voter; ${cluster} assign ${member(4)} voter`,
    );
    await operator.expect(`${cluster} transfer ${member(4)}`, () => true);
    t.equal(await operator.leader(), 'dqlited-4');
    await operator.type(removeMembers);
    await scaleTo(3);
    await operator.type(deleteVolumes);
  });

  await operator.step(t, 'all pods deleted', 3, () =>
    operator.type('kubectl delete pods --selector=app.kubernetes.io/name=dqlited'),
  );

  const successor = new Operator(node, 'restored');
  await successor.step(t, 'restore into a new namespace', 3, async (t) => {
    await operator.type('kubectl delete pod writers');
    // Backups are asynchronous, so wait for the last write before destroying the cluster.
    const last = operator.acknowledged.at(-1).id;
    const archived = `dqlited restore --yes --database app /tmp/app.db && grep -c ${last} /tmp/app.db`;
    await operator.expect(`kubectl exec dqlited-0 -- sh -c '${archived}'`, () => true);
    await operator.type('helm uninstall dqlited --wait');

    await successor.enter();
    successor.write('values.yaml', stringify(values));
    await successor.type(certificates + restore + upgrade);
    await successor.startWriters(values.image, 'dqlited-client');
    const stored = new Set(await successor.storedIds());
    const lost = operator.acknowledged.filter(({ id }) => !stored.has(id));
    t.equal(lost.length, 0, `all ${operator.acknowledged.length} writes are restored`);
  });
});
