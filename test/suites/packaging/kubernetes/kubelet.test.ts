// Plan: nightly "needs a kubelet", alone, real-clock, downloads

// Follows the manual's pages on a real kubelet, with the Dockerfile's image and eight writers.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { parse, stringify } from 'yaml';
import { until } from '../../../support/until.ts';
import { blocksOf, root } from '../../docs/page.ts';
import { currentImage, releasedImage } from '../images.ts';
import { command } from '../machine.ts';
import { createParentChart, currentChart, extractFirstChart, firstRelease as old } from './helm.ts';
import { KubernetesNode } from './node.ts';
import { Operator } from './operator.ts';
import * as runbooks from './runbooks.ts';

t.setTimeout(3_600_000);
const timeout = 1_800_000;

const page = 'docs/operations/kubernetes.md';
const [certificates, install] = blocksOf(page, 'Install');
const [tunnel, query] = blocksOf(page, 'Connect');
const [upgrade, restart] = blocksOf(page, 'Upgrade or reconfigure');
const [removeMembers, deleteVolumes] = blocksOf(page, 'Scale');
const [installSubchart] = blocksOf(page, 'Install as a subchart');
const [restore] = blocksOf(page, 'Restore');
const values = { ...parse(blocksOf(page, 'Install', 'yaml')[0]), oneServerPerNode: false };
const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const oldImage = `dqlited:${old.version}`;
/** Makes the Deployment of `helm create` run a program that waits, under the strictest profile. */
const application = {
  image: { repository: 'pause', tag: 'latest' },
  livenessProbe: null,
  readinessProbe: null,
  podSecurityContext: {
    runAsNonRoot: true,
    runAsUser: 1000,
    seccompProfile: { type: 'RuntimeDefault' },
  },
  securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
};

const images = [await currentImage(), await releasedImage(old.version, old.commit)];
const node = new KubernetesNode();
t.teardown(() => node.stop());
await node.start(images);
await node.run(
  `ctr --namespace k8s.io images tag docker.io/library/dqlited:latest ${values.image}`,
);
const oldChart = extractFirstChart(join(node.directory, 'old-chart'));

async function checkVersions(t, operator, wanted) {
  const all = 'for i in 0 1 2; do kubectl exec dqlited-$i -- dqlited --version; done';
  t.equal((await operator.type(all)).split(wanted).length - 1, 3, `all servers run ${wanted}`);
}

t.test('the chart runs as a subchart beside an application', { timeout }, async (t) => {
  const operator = new Operator(node, 'shop', 'shop-dqlited');
  await operator.enter();
  t.teardown(() => operator.type('helm uninstall shop; kubectl delete pods --all --now'));

  await operator.step(t, 'install as a subchart', 3, async (t) => {
    createParentChart(join(operator.directory, 'shop'), currentChart);
    const dqlited = {
      ...values,
      ...parse(blocksOf(page, 'Customize the chart', 'yaml')[0]),
      imagePullPolicy: 'Never',
      podLabels: { team: 'shop' },
      service: { type: 'NodePort' },
      networkPolicy: { enabled: true },
    };
    operator.write('values.yaml', stringify({ ...application, dqlited }));
    const [extension] = blocksOf('docs/guides/extensions.md', 'Functions in JavaScript', 'js');
    operator.write('app.mjs', extension);
    await operator.type(`kubectl create configmap extensions --from-file=app.mjs
      kubectl create secret generic backup-key --from-literal=backup.key=${'5a'.repeat(32)}
      ${installSubchart}`);
    await operator.startWriters(values.image, 'shop-dqlited-client.shop');

    const podsBehind = async (service) => {
      const slices = `endpointslices --selector=kubernetes.io/service-name=${service}`;
      const names = `kubectl get ${slices} -o 'jsonpath={..targetRef.name}'`;
      return (await operator.type(names)).split(' ').sort();
    };
    const servers = [0, 1, 2].map((index) => `shop-dqlited-${index}`);
    t.strictSame(await podsBehind('shop-dqlited'), servers);
    t.strictSame(await podsBehind('shop-dqlited-client'), servers);
    t.match((await podsBehind('shop')).join(), /^shop-(?!dqlited)[^,]+$/);

    const slug = `dqlited sql --servers dqlited:9001 --tls-dir /tls app "SELECT slug('Green Tea')"`;
    t.match(await operator.type(`kubectl exec writers -- ${slug}`), /green-tea/);
    t.match(await operator.type('kubectl exec dqlited-0 -- dqlited status'), /encrypted with key/);
    for (const suffix of ['', '.shop', '.shop.svc', '.shop.svc.cluster.local']) {
      const url = `https://shop-dqlited-client${suffix}:9001/readyz`;
      const get = `NODE_EXTRA_CA_CERTS=/tls/ca.crt node -e 'fetch("${url}").then((r) => console.log(r.status))'`;
      t.equal(await operator.type(`kubectl exec writers -- env ${get}`), '200\n', url);
    }
  });

  await operator.step(t, 'undo a DELETE', 3, (t) => runbooks.undoDelete(t, operator));

  await operator.step(t, 'two lost volumes', 3, (t) =>
    runbooks.recoverFromTwoLostVolumes(t, operator),
  );
});

t.test('a subchart of 0.6.0 keeps its name and its volume', { timeout }, async (t) => {
  const operator = new Operator(node, 'early');
  await operator.enter();
  t.teardown(() => operator.type('helm uninstall early --wait'));
  const deploy = (chart, image) => {
    createParentChart(join(operator.directory, 'shop'), chart);
    operator.write('values.yaml', stringify({ ...application, dqlited: { image, replicas: 1 } }));
    return operator.type('helm upgrade --install early ./shop --values values.yaml --wait');
  };
  const inPod = (command) => operator.type(`kubectl exec early-0 -- dqlited ${command}`);
  await operator.type(`dqlited cert init 'early,*.early.default.svc'
    kubectl create secret generic early-tls --from-file=dqlited-certs/early`);
  await deploy(oldChart, oldImage);
  await inPod(`sql app "CREATE TABLE notes AS SELECT 'kept' AS text"`);
  // The second upgrade finds the StatefulSet as this chart has labeled it.
  for (const _ of [1, 2]) await deploy(currentChart, values.image);
  t.equal(
    await operator.type('kubectl get pvc -o name | grep data-'),
    'persistentvolumeclaim/data-early-0\n',
  );
  t.match(await inPod('--version'), version);
  // Until the DNS cache expires, the pod's name has the address of the pod that it replaced.
  const select = 'kubectl exec early-0 -- dqlited sql app "SELECT text FROM notes"';
  t.match(await operator.expect(select, () => true), /kept/);
});

t.test('the chart does what the manual says', { timeout }, async (t) => {
  const operator = new Operator(node, 'production');
  await operator.enter();
  const scaleTo = (replicas) => {
    operator.write('values.yaml', stringify({ ...values, replicas }));
    return operator.type(upgrade);
  };

  await operator.step(t, 'install the chart of 0.6.0', 3, async (t) => {
    operator.write('values.yaml', stringify({ ...values, image: oldImage }));
    await operator.type(certificates + install.replace('packaging/helm/dqlited', oldChart));
    await checkVersions(t, operator, old.version);
    await operator.startWriters(values.image, 'dqlited-client');
  });

  await operator.step(t, 'upgrade from 0.6.0', 3, async (t) => {
    const volumes = 'kubectl get pvc -o custom-columns=:metadata.name,:spec.volumeName';
    const before = await operator.type(volumes);
    await scaleTo(3);
    await checkVersions(t, operator, version);
    t.equal(await operator.type(volumes), before, 'the servers keep their volumes');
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

  await operator.step(t, 'lost volume', 3, (t) => runbooks.replaceLostVolume(t, operator));

  await operator.step(t, 'damaged volume', 3, (t) => runbooks.salvageDamagedVolume(t, operator));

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

  await operator.step(t, 'all pods deleted, with new certificates', 3, (t) =>
    runbooks.renewCertificates(t, operator),
  );

  const successor = new Operator(node, 'restored');
  await successor.step(t, 'restore into a new namespace', 3, async (t) => {
    await operator.stopWritersOnceArchived();
    await operator.type('helm uninstall dqlited --wait');

    await successor.enter('production');
    successor.write('values.yaml', stringify(values));
    await successor.type(certificates + restore + upgrade);
    await successor.startWriters(values.image, 'dqlited-client');
    const stored = new Set(await successor.storedIds());
    const lost = operator.acknowledged.filter(({ id }) => !stored.has(id));
    t.equal(lost.length, 0, `all ${operator.acknowledged.length} writes are restored`);
  });

  await successor.step(t, 'restore in place', 3, () =>
    runbooks.restoreInPlace(successor, values.image),
  );
  await successor.type('kubectl delete statefulset,pods --all --now');
});

t.test('the manifest applies over a running cluster of 0.6.0', { timeout }, async (t) => {
  const operator = new Operator(node, 'plain');
  await operator.enter();
  const path = 'packaging/kubernetes.yaml';
  const before = await command('git', '-C', root, 'show', `${old.commit}:${path}`);
  const after = readFileSync(join(root, path), 'utf8');
  /** Makes the edits that the header asks for, and adds an access file from the TLS Secret. */
  const apply = (manifest, image) => {
    const access = '- { name: DQLITED_ACCESS, value: /var/lib/dqlited-tls/access.yaml }';
    const edited = manifest
      .replace(/^( +)affinity:\n(\1 .*\n)+/m, '')
      .replaceAll('image: dqlited', `image: ${image}`)
      .replaceAll(/^( +)- \{ name: DQLITED_CLUSTER.*\n/gm, `$&$1${access}\n`);
    operator.write('manifest.yaml', edited);
    return operator.type(`kubectl apply --warnings-as-errors --filename manifest.yaml
      kubectl rollout status statefulset/dqlited --timeout=10m`);
  };

  await operator.step(t, 'apply the manifest of 0.6.0', 3, async (t) => {
    await operator.type(/dqlited cert init .*/.exec(before)[0]);
    operator.write('dqlited-certs/dqlited/access.yaml', values.access);
    await operator.type(/kubectl create secret .*/.exec(before)[0]);
    await apply(before, oldImage);
    await checkVersions(t, operator, old.version);
    await operator.startWriters(values.image, 'dqlited');
  });

  await operator.step(t, 'apply the current manifest, with four replicas', 4, async (t) => {
    await apply(after.replace('replicas: 3', 'replicas: 4'), values.image);
    await checkVersions(t, operator, version);
  });
});
