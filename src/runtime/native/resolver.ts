import { Resolver, systemLookup } from '../../../packages/client/src/internal.ts';

/** This thread's resolver, for servers and commands. */
export const resolver = new Resolver(systemLookup());
