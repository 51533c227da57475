/** Makes the binaries of the Linux archive depend on nothing but an old glibc. */
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { neededGlibc, run } from './program-files.ts';
import { oldestGlibc, type Toolchain } from './toolchain.ts';

/** The libraries that Node.js needs beside glibc. */
const runtimeLibraries = ['libatomic.so.1', 'libgcc_s.so.1', 'libstdc++.so.6'];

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

/** Rebuilds the native parts of the program in `home`, and bundles the libraries of its Node.js. */
export function makePortable(home: string, toolchain: Toolchain): void {
  toolchain.replaceNativeParts(home);
  mkdirSync(join(home, 'lib'));
  for (const name of runtimeLibraries) toolchain.copyLibrary(name, join(home, 'lib'));
  // LD_LIBRARY_PATH would also apply to the programs that `dqlited run` starts.
  toolchain.patchelf('--force-rpath', '--set-rpath', '$ORIGIN/lib', join(home, 'node'));
  const needed = neededGlibc(home);
  if (needed.localeCompare(oldestGlibc, 'en', { numeric: true }) > 0) {
    throw new Error(`a binary in the archive needs glibc ${needed}, not ${oldestGlibc}`);
  }
}
