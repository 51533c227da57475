import type { ComponentChildren } from 'preact';
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { isUnknownOutcome } from '../api.ts';
import { useLeaveGuard } from '../leaving.ts';
import { Notice } from './notice.tsx';

export interface DialogProps {
  readonly title: string;
  readonly children: ComponentChildren;
  /**
   * The label of the primary button, which should be a verb. If undefined, the dialog can only be
   * closed.
   */
  readonly action: string | undefined;
  readonly isDangerous?: boolean;
  readonly isWide?: boolean;
  readonly otherButtons?: ComponentChildren;
  /** A riskier way to finish, on a button of its own, which Enter never presses. */
  readonly override?: { readonly action: string; readonly run: () => Promise<unknown> } | undefined;
  /** Whether running the action twice does no more than running it once. */
  readonly isRepeatable?: boolean;
  /** The label of the button that closes the dialog without running its action. */
  readonly cancelText?: string;
  /** Whether there are unsaved changes. If so, Escape and navigation ask first. */
  readonly hasEdits?: boolean;
  /** Runs the action. The dialog closes when the promise resolves. */
  readonly run?: (form: FormData) => Promise<unknown>;
  readonly close: () => void;
}

/**
 * A modal form. If its action fails, it stays open and shows the error. An action that may have
 * taken effect nevertheless is repeated only by a separate button.
 */
export function Dialog(props: DialogProps) {
  const { title, children, action, isDangerous, isWide, otherButtons, run, close } = props;
  const { cancelText = action === undefined ? 'Close' : 'Cancel', hasEdits = false } = props;
  const form = useRef<HTMLFormElement>(null);
  const dialog = useRef<HTMLDialogElement>(null);
  const [isAsking, setAsking] = useState(false);
  const titleId = useId();
  const [problem, setProblem] = useState<Error>();
  const [isBusy, setBusy] = useState(false);
  const isInDoubt = isUnknownOutcome(problem) && !props.isRepeatable;
  const mayRun = !isBusy && !isInDoubt;
  const override = isInDoubt && run ? { action: `${action} again`, run } : props.override;
  useLeaveGuard(hasEdits);
  useLayoutEffect(() => dialog.current?.showModal(), []);
  const isClosed = useRef(false);
  const end = (): void => {
    if (isClosed.current || dialog.current === null) return;
    isClosed.current = true;
    // The browser restores the previous focus only if the dialog is closed, not if it is just
    // removed from the DOM.
    dialog.current.close();
    // Notify the parent now instead of waiting for the dialog's `close` event. The browser delivers
    // that event later, possibly after the next key press.
    close();
  };
  const perform = (work: NonNullable<DialogProps['run']>): void => {
    if (!form.current?.reportValidity()) return;
    setBusy(true);
    setProblem(undefined);
    work(new FormData(form.current)).then(end, (error: Error) => {
      setProblem(error);
      setBusy(false);
    });
  };
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    if (mayRun && run !== undefined) perform(run);
  };
  // An error is about the values that were sent, but an unknown outcome stays unknown.
  const edited = (): void => setProblem((last) => (isUnknownOutcome(last) ? last : undefined));
  const dismiss = (event: Event): void => {
    event.preventDefault();
    if (isBusy) return;
    if (hasEdits) setAsking(true);
    else end();
  };
  // Handle the Escape key directly rather than through the dialog's `cancel` event. If Escape is
  // pressed repeatedly, browsers let the page prevent only the first `cancel` event, and then close
  // the dialog regardless.
  const dismissOnEscape = (event: KeyboardEvent): void => {
    if (event.key !== 'Escape' || event.isComposing) return;
    if (event.repeat) event.preventDefault();
    else dismiss(event);
  };
  const answered = (discards: boolean): void => {
    setAsking(false);
    if (discards) end();
  };
  return (
    <>
      <dialog
        ref={dialog}
        class={isWide ? 'wide' : ''}
        aria-labelledby={titleId}
        onClose={end}
        onCancel={dismiss}
        onKeyDown={dismissOnEscape}
      >
        <form ref={form} onSubmit={submit} onInput={edited}>
          <h2 id={titleId}>{title}</h2>
          <div class="content">{children}</div>
          {problem && <Notice tone="bad">{problem.message}</Notice>}
          <div class="buttons" onClickCapture={ignoreSecondClick}>
            {otherButtons}
            {override && (
              <button
                type="button"
                class="danger"
                disabled={isBusy}
                onClick={() => perform(override.run)}
              >
                {override.action}
              </button>
            )}
            <span class="space" />
            <button type="button" disabled={isBusy} onClick={end}>
              {isUnknownOutcome(problem) ? 'Close' : cancelText}
            </button>
            {action !== undefined && (
              <button type="submit" class={isDangerous ? 'danger' : 'main'} disabled={!mayRun}>
                {isBusy ? 'Please wait…' : action}
              </button>
            )}
          </div>
        </form>
      </dialog>
      {isAsking && <DiscardQuestion answered={answered} />}
    </>
  );
}

/** The second click of a double click would answer something that the user has not read yet. */
function ignoreSecondClick(event: MouseEvent): void {
  if (event.detail < 2) return;
  event.preventDefault();
  event.stopPropagation();
}

/**
 * Asks whether to discard changes. The answer is reported only after this dialog has closed, so
 * that focus is restored through both dialogs in the right order.
 */
function DiscardQuestion({ answered }: { answered: (discards: boolean) => void }) {
  const discards = useRef(false);
  const discard = async (): Promise<void> => {
    discards.current = true;
  };
  return (
    <Dialog
      title="Discard your changes?"
      action="Discard"
      cancelText="Keep editing"
      isDangerous
      run={discard}
      close={() => answered(discards.current)}
    >
      <p>Your changes have not been saved.</p>
    </Dialog>
  );
}
