/** Returns a form's field without the spaces around it, which copying and pasting often adds. */
export function typedIn(form: FormData, field: string): string {
  return String(form.get(field)).trim();
}
