import type { ComponentChildren } from 'preact';
import type { Tone } from '../state.ts';

/** A sentence that must not be overlooked. */
export function Notice({ children, tone }: { children: ComponentChildren; tone: Tone }) {
  return (
    <p class={`notice ${tone}`} role={tone === 'bad' ? 'alert' : 'status'}>
      {children}
    </p>
  );
}
