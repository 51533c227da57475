/**
 * Builds the native code for an old glibc, and for another processor if necessary. A binary requires
 * the glibc that it was linked against, so the machine's own linker and libraries cannot be used.
 */
import { copyFileSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { type Architecture, architectures } from './architectures.ts';
import { root, run, write } from './program-files.ts';

/** The glibc of RHEL 8, which is also the oldest that Node.js supports. */
export const oldestGlibc = '2.28';

/** The machine's own Rust rarely has the standard library for another processor. */
const crossRustVersion = '1.94.0';

/** The tools from conda-forge that build for one architecture. They are installed on first use. */
export class Toolchain {
  readonly gccVersion: string;
  readonly prefix: string;
  readonly #arch: Architecture;
  readonly #machine: string;
  readonly #isCross: boolean;
  readonly #cache: string;

  constructor(arch: Architecture) {
    this.#arch = arch;
    this.#machine = architectures[arch].machine;
    this.#isCross = arch !== process.arch;
    this.gccVersion = this.#isCross ? '15.2.0' : '16.2.0';
    const name = `${oldestGlibc}-${this.gccVersion}-${arch}`;
    this.#cache = join(root, 'node_modules/.cache/dqlited-archive', name);
    this.prefix = join(this.#cache, 'toolchain');
    this.#install();
  }

  /** A root file system with the libraries of `oldestGlibc`. */
  get sysroot(): string {
    return join(this.prefix, `${this.#machine}-conda-linux-gnu/sysroot`);
  }

  /** Copies one of GCC's runtime libraries to `directory`, without its debugging symbols. */
  copyLibrary(name: string, directory: string): void {
    const cross = `lib/gcc/${this.#machine}-conda-linux-gnu/${this.gccVersion}`;
    const libraries = join(this.prefix, this.#isCross ? cross : 'lib');
    run(this.#tool('strip'), '-o', join(directory, name), join(libraries, name));
  }

  patchelf(...args: string[]): void {
    run(join(this.prefix, 'bin/patchelf'), ...args);
  }

  /** Builds the addon, the SQLite extension and the supervisor into `directory`. */
  buildNativeCode(directory: string): void {
    const built = this.#build();
    const platform = `linux-${this.#arch}-gnu`;
    const names = {
      'libnative_aio.so': `native-aio.${platform}.node`,
      'libdqlited_vfs.so': `dqlited-vfs.${platform}.so`,
      'dqlited-supervisor': `dqlited-supervisor.${platform}.bin`,
    };
    for (const [from, to] of Object.entries(names)) {
      copyFileSync(join(built, from), join(directory, to));
      this.patchelf('--remove-rpath', join(directory, to));
    }
  }

  #install(): void {
    const stamp = join(this.prefix, 'installed');
    if (existsSync(stamp)) return;
    const { conda } = architectures[this.#arch];
    const rust = ['rust', `rust-std-${this.#machine}-unknown-linux-gnu`];
    run(
      'micromamba',
      'create',
      '--yes',
      '--log-level=error',
      `--prefix=${this.prefix}`,
      '--override-channels',
      '--channel=conda-forge',
      `gcc_impl_${conda}=${this.gccVersion}`,
      `sysroot_${conda}=${oldestGlibc}`,
      `libgcc=${this.gccVersion}`,
      `libstdcxx=${this.gccVersion}`,
      'patchelf=0.19.2',
      ...(this.#isCross ? rust.map((name) => `${name}=${crossRustVersion}`) : []),
    );
    write(stamp, '');
  }

  /** Builds native-aio/, and returns the directory with the results. */
  #build(): string {
    // The SQLite extension is loaded into users' programs, which cannot find our libgcc_s. Rust
    // always links against that library, so this linker script substitutes the static one.
    const substitutes = join(this.#cache, 'static');
    write(join(substitutes, 'libgcc_s.so'), 'INPUT(-lgcc_eh -lgcc)\n');
    const target = `${this.#machine}-unknown-linux-gnu`;
    const flags = ['-C', `linker=${this.#tool('gcc')}`, '-L', substitutes];
    const rustc = JSON.stringify(join(this.prefix, 'bin/rustc'));
    run(
      'cargo',
      'build',
      '--release',
      '--locked',
      '--quiet',
      '--manifest-path=native-aio/Cargo.toml',
      `--target=${target}`,
      `--target-dir=${join(this.#cache, 'target')}`,
      `--config=target.${target}.rustflags=${JSON.stringify(flags)}`,
      ...(this.#isCross ? [`--config=build.rustc=${rustc}`] : []),
    );
    return join(this.#cache, 'target', target, 'release');
  }

  #tool(name: string): string {
    return join(this.prefix, 'bin', `${this.#machine}-conda-linux-gnu-${name}`);
  }
}
