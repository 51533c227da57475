/**
 * Declares the parts of the WebAssembly API that the engines use, since TypeScript only ships these
 * types for browsers. See https://webassembly.github.io/spec/js-api/
 */
declare namespace WebAssembly {
  // biome-ignore lint/suspicious/noExplicitAny: export types depend on the module, and are declared at each use
  type ExportValue = any;
  type ImportValue = Memory | number | ((...parameters: never[]) => unknown);
  type Imports = Readonly<Record<string, Readonly<Record<string, ImportValue>>>>;

  class Module {
    constructor(bytes: Uint8Array);
    static exports(module: Module): { name: string; kind: string }[];
    static imports(module: Module): { module: string; name: string; kind: string }[];
  }

  class Instance {
    constructor(module: Module, imports: Imports);
    readonly exports: Record<string, ExportValue>;
  }

  class Memory {
    constructor(limits: { initial: number; maximum: number });
    readonly buffer: ArrayBuffer;
    grow(pages: number): number;
  }

  class Table {
    readonly length: number;
    get(index: number): ExportValue;
    set(index: number, value: ExportValue): void;
    grow(count: number): number;
  }
}
