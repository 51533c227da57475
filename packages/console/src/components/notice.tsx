import type { ComponentChildren } from 'preact';
import type { Tone } from '../state.ts';

/** A prominent status or error message. */
export function Notice({ children, tone }: { children: ComponentChildren; tone: Tone }) {
  return (
    <p class={`notice ${tone}`} role={tone === 'bad' ? 'alert' : 'status'}>
      {children}
    </p>
  );
}
