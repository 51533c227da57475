/** The processors that we build packages for, by their names in Node.js and in other tools. */
export const architectures = {
  x64: { machine: 'x86_64', conda: 'linux-64', debian: 'amd64', elf: 62 },
  arm64: { machine: 'aarch64', conda: 'linux-aarch64', debian: 'arm64', elf: 183 },
} as const;

export type Architecture = keyof typeof architectures;

export function parseArchitecture(name: string = process.arch): Architecture {
  if (Object.hasOwn(architectures, name)) return name as Architecture;
  throw new Error(`--arch must be ${Object.keys(architectures).join(' or ')}, not ${name}`);
}
