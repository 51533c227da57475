// `npm run manifest` generates packaging/kubernetes.yaml from the Helm chart. It needs `helm`.
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

const packaging = join(import.meta.dirname, '../packaging');

const header = `# A three-server cluster for Kubernetes, which tolerates the loss of any one server.
# Generated from packaging/helm/dqlited by \`npm run manifest\`.
#
# 1. Build the image, push it to your registry, and set "image" below to its name. To test on a
#    single node, also remove "affinity".
# 2. Create certificates for the servers and for yourself. Replace "default" with your namespace:
#
#      dqlited cert init 'dqlited,*.dqlited.default.svc,dqlited-client,dqlited-client.default,dqlited-client.default.svc,dqlited-client.default.svc.cluster.local,localhost'
#      kubectl create secret generic dqlited-tls --from-file=dqlited-certs/dqlited
#
# 3. Start the servers and check their status:
#
#      kubectl apply --filename packaging/kubernetes.yaml
#      kubectl rollout status statefulset/dqlited
#      kubectl exec dqlited-0 -- dqlited status
#
# Clients connect to dqlited-client:9001. To add servers, increase "replicas". Before you decrease
# it, read docs/operations/kubernetes.md. If something goes wrong, read kubernetes-runbooks.md there.
`;

/** Renders the chart with its default values, and without the labels that claim it for Helm. */
export function printManifest(helm = 'helm'): string {
  const args = ['template', 'dqlited', join(packaging, 'helm/dqlited')];
  const objects = execFileSync(helm, args, { encoding: 'utf8' });
  const plain = objects
    .replace(/^---\n/, '')
    // Releases of Helm differ in their blank lines.
    .replace(/^(# Source: .*)?\n/gm, '')
    .replace(/^ +(app.kubernetes.io\/managed-by|helm.sh\/chart): .*\n/gm, '');
  return `${header}\n${plain}`;
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  writeFileSync(join(packaging, 'kubernetes.yaml'), printManifest());
}
