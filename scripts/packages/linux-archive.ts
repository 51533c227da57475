import { join } from 'node:path';
import { packageVersion } from '../../src/runtime/process/package-version.ts';
import { type Architecture, parseArchitecture } from './architectures.ts';
import { bundleRuntimeLibraries, replaceNativeCode, runtimeLicenses } from './portable-binaries.ts';
import {
  addProgram,
  checkArchitecture,
  copy,
  inTemporaryDirectory,
  licenses,
  root,
  run,
  write,
} from './program-files.ts';
import { Toolchain } from './toolchain.ts';

/** Starts the Node.js of the archive, wherever it is unpacked and whatever links to it. */
const execNode = `dqlited_self=$0
if [ -L "$0" ] || [ "\${0%/*}" = "$0" ]; then
  dqlited_self=$(PATH=/usr/bin:/bin:$PATH; exec readlink -f -- "$0")
fi
exec "\${dqlited_self%/*}/../node"`;

/**
 * Builds `dqlited-VERSION-linux-ARCH.tar.gz` in the directory `out`, and returns its name. The
 * archive needs only glibc and a POSIX shell. `node` is the Node.js executable to bundle.
 */
export function buildLinuxArchive(
  out: string,
  node: string,
  arch: Architecture = parseArchitecture(),
): string {
  const toolchain = new Toolchain(arch);
  const version = packageVersion();
  const name = `dqlited-${version}-linux-${arch}`;
  return inTemporaryDirectory((parent) => {
    const home = join(parent, name);
    addProgram(home, { arch, version, node, execNode });
    replaceNativeCode(home, [toolchain]);
    bundleRuntimeLibraries(home, toolchain);
    checkArchitecture(home, arch);
    for (const file of ['packaging/dqlited.service', 'packaging/dqlited.yaml', 'CHANGELOG.md']) {
      copy(join(root, file), join(home, file));
    }
    // The guide to extensions uses this example.
    for (const path of ['docs', 'examples/unicode']) copy(join(root, path), join(home, path));
    write(join(home, 'LICENSE'), licenses(node, runtimeLicenses(toolchain)));
    const owner = ['--owner=0', '--group=0', '--mode=u+w,go-w,a+rX'];
    run('tar', '-czf', join(out, `${name}.tar.gz`), ...owner, '-C', parent, name);
    return `${name}.tar.gz`;
  });
}
