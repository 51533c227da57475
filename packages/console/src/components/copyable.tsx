import { useRef, useState } from 'preact/hooks';

/** A piece of code with a button that copies it. `name` tells screen readers what it is. */
export function Copyable({ name, text }: { name: string; text: string }) {
  const code = useRef<HTMLElement>(null);
  const [label, setLabel] = useState('Copy');
  const copy = async (): Promise<void> => {
    try {
      await navigator.clipboard.writeText(text);
      setLabel('Copied');
    } catch {
      // The Clipboard API failed or is missing: over plain HTTP, browsers provide it only on
      // localhost. Fall back to selecting the text and running the legacy copy command.
      if (code.current) getSelection()?.selectAllChildren(code.current);
      setLabel(document.execCommand('copy') ? 'Copied' : 'Selected');
    }
    setTimeout(() => setLabel('Copy'), 2000);
  };
  return (
    <div class="copyable">
      <code ref={code}>{text}</code>
      <button type="button" class="copy" aria-label={`${label}: ${name}`} onClick={copy}>
        {label}
      </button>
    </div>
  );
}
