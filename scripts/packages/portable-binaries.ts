/** Makes the binaries in every release file run on the oldest supported glibc, and checks that. */
import { existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { basename, join, relative } from 'node:path';
import { binaries, inTemporaryDirectory, run } from './program-files.ts';
import { oldestGlibc, type Toolchain } from './toolchain.ts';

/** The libraries that Node.js needs beside glibc. */
const runtimeLibraries = ['libatomic.so.1', 'libgcc_s.so.1', 'libstdc++.so.6'];

/**
 * Replaces the native code of the program in `home` with a build from each toolchain. The checkout's
 * own build never ships, because it requires the glibc of the machine that built it.
 */
export function replaceNativeCode(home: string, toolchains: readonly Toolchain[]): void {
  const directory = join(home, 'native-aio');
  for (const path of binaries(directory)) rmSync(path);
  for (const toolchain of toolchains) toolchain.buildNativeCode(directory);
}

/** Bundles the libraries that the Node.js in `home` needs beside glibc. */
export function bundleRuntimeLibraries(home: string, toolchain: Toolchain): void {
  mkdirSync(join(home, 'lib'));
  for (const name of runtimeLibraries) toolchain.copyLibrary(name, join(home, 'lib'));
  // LD_LIBRARY_PATH would also apply to the programs that `dqlited run` starts.
  toolchain.patchelf('--force-rpath', '--set-rpath', '$ORIGIN/lib', join(home, 'node'));
}

/** Returns the licenses of `runtimeLibraries`, by the headings under which the archive lists them. */
export function runtimeLicenses({ gccVersion, prefix }: Toolchain): Record<string, string> {
  // GCC's package has only the exception, but Rust ships the license itself.
  const texts = join(run('rustc', '--print', 'sysroot').trim(), 'share/doc/rust/licenses');
  const gpl = join(texts, 'GPL-3.0-or-later.txt');
  return {
    [`${runtimeLibraries.join(', ')}, from GCC ${gccVersion} (https://gcc.gnu.org/): GNU GPL version 3, with this exception`]:
      join(prefix, 'share/licenses/gcc-libs/RUNTIME.LIBRARY.EXCEPTION'),
    'GNU GPL version 3': existsSync(gpl) ? gpl : '/usr/share/common-licenses/GPL-3',
  };
}

/** Unpacks a Debian package or a tarball, and throws if a binary in it needs too new a glibc. */
export function checkPortable(file: string): void {
  inTemporaryDirectory((directory) => {
    if (file.endsWith('.deb')) run('dpkg-deb', '--extract', file, directory);
    else run('tar', '-xzf', file, '-C', directory);
    for (const path of binaries(directory)) {
      const needed = neededGlibc([path]);
      if (needed.localeCompare(oldestGlibc, 'en', { numeric: true }) <= 0) continue;
      const binary = `${relative(directory, path)} in ${basename(file)}`;
      throw new Error(`${binary} needs glibc ${needed}, but must run on ${oldestGlibc}`);
    }
  });
}

/** Returns the highest glibc version that one of these binaries requires, such as `2.28`. */
export function neededGlibc(paths: readonly string[]): string {
  const minors = paths.flatMap((path) => {
    // Packed relocations require glibc 2.36, by a version name that has no number.
    const names = readFileSync(path, 'latin1').matchAll(/GLIBC_(?:2\.(\d+)|ABI_DT_RELR)/g);
    return Array.from(names, ([, minor = '36']) => Number(minor));
  });
  return `2.${Math.max(0, ...minors)}`;
}
