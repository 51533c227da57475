/**
 * Makes the binaries of the Linux archive depend on nothing but an old glibc. A binary requires the
 * glibc that it was linked against, so the machine's own linker and libraries cannot be used.
 */
import { copyFileSync, existsSync, mkdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { binaries, neededGlibc, root, run, write } from './program-files.ts';

/** The glibc of RHEL 8, which is also the oldest that Node.js supports. */
const oldestGlibc = '2.28';

const gccVersion = '16.2.0';
const cache = join(root, 'node_modules/.cache/dqlited-archive', `${oldestGlibc}-${gccVersion}`);
const toolchain = join(cache, 'toolchain');
const [machine, condaPlatform] =
  process.arch === 'arm64' ? ['aarch64', 'linux-aarch64'] : ['x86_64', 'linux-64'];

/** The libraries that Node.js needs beside glibc. */
const runtimeLibraries = ['libatomic.so.1', 'libgcc_s.so.1', 'libstdc++.so.6'];

/** Returns the licenses of `runtimeLibraries`, by the headings under which the archive lists them. */
export function runtimeLicenses(): Record<string, string> {
  // GCC's package has only the exception, but Rust ships the license itself.
  const texts = join(run('rustc', '--print', 'sysroot').trim(), 'share/doc/rust/licenses');
  const gpl = join(texts, 'GPL-3.0-or-later.txt');
  return {
    [`${runtimeLibraries.join(', ')}, from GCC ${gccVersion} (https://gcc.gnu.org/): GNU GPL version 3, with this exception`]:
      join(toolchain, 'share/licenses/gcc-libs/RUNTIME.LIBRARY.EXCEPTION'),
    'GNU GPL version 3': existsSync(gpl) ? gpl : '/usr/share/common-licenses/GPL-3',
  };
}

/** The directory with the libraries of `oldestGlibc`, once `makePortable` has run. */
export const oldestGlibcDirectory = join(toolchain, `${machine}-conda-linux-gnu/sysroot/lib64`);

/** Maps the extension of each file in native-aio/ to the name that cargo gives it. */
const cargoNames: Readonly<Record<string, string>> = {
  node: 'libnative_aio.so',
  so: 'libdqlited_vfs.so',
  bin: 'dqlited-supervisor',
};

/** Rebuilds the native parts of the program in `home`, and bundles the libraries of its Node.js. */
export function makePortable(home: string): void {
  installToolchain();
  const patchelf = join(toolchain, 'bin/patchelf');
  const built = buildNativeParts();
  for (const path of binaries(join(home, 'native-aio'))) {
    const name = cargoNames[path.slice(path.lastIndexOf('.') + 1)];
    if (name === undefined) throw new Error(`cargo does not build ${basename(path)}`);
    copyFileSync(join(built, name), path);
    run(patchelf, '--remove-rpath', path);
  }
  mkdirSync(join(home, 'lib'));
  for (const name of runtimeLibraries) {
    run(tool('strip'), '-o', join(home, 'lib', name), join(toolchain, 'lib', name));
  }
  // LD_LIBRARY_PATH would also apply to the programs that `dqlited run` starts.
  run(patchelf, '--force-rpath', '--set-rpath', '$ORIGIN/lib', join(home, 'node'));
  const needed = neededGlibc(home);
  if (needed.localeCompare(oldestGlibc, 'en', { numeric: true }) > 0) {
    throw new Error(`a binary in the archive needs glibc ${needed}, not ${oldestGlibc}`);
  }
}

function installToolchain(): void {
  const stamp = join(toolchain, 'installed');
  if (existsSync(stamp)) return;
  run(
    'micromamba',
    'create',
    '--yes',
    '--quiet',
    `--prefix=${toolchain}`,
    '--override-channels',
    '--channel=conda-forge',
    `gcc_impl_${condaPlatform}=${gccVersion}`,
    `sysroot_${condaPlatform}=${oldestGlibc}`,
    `libgcc=${gccVersion}`,
    `libstdcxx=${gccVersion}`,
    'patchelf=0.19.2',
  );
  write(stamp, '');
}

/** Builds native-aio/ with the toolchain's linker, and returns the directory with the results. */
function buildNativeParts(): string {
  // The SQLite extension is loaded into users' programs, which cannot find our libgcc_s. Rust
  // always links against that library, so this linker script substitutes the static one.
  const substitutes = join(cache, 'static');
  write(join(substitutes, 'libgcc_s.so'), 'INPUT(-lgcc_eh -lgcc)\n');
  const target = `${machine}-unknown-linux-gnu`;
  const flags = ['-C', `linker=${tool('gcc')}`, '-L', substitutes];
  run(
    'cargo',
    'build',
    '--release',
    '--locked',
    '--quiet',
    '--manifest-path=native-aio/Cargo.toml',
    `--target=${target}`,
    `--target-dir=${join(cache, 'target')}`,
    `--config=target.${target}.rustflags=${JSON.stringify(flags)}`,
  );
  return join(cache, 'target', target, 'release');
}

function tool(name: string): string {
  return join(toolchain, 'bin', `${machine}-conda-linux-gnu-${name}`);
}
