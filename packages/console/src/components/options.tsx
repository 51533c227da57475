interface OptionsProps {
  readonly names: readonly string[];
  /** The list's value. It keeps an option after it has left `names`, or the list would be blank. */
  readonly chosen: string | undefined;
}

/** The options of a list of databases or columns, which other clients can drop at any time. */
export function Options({ chosen, names }: OptionsProps) {
  return (
    <>
      {chosen !== undefined && !names.includes(chosen) && (
        <option value={chosen}>{chosen} (dropped)</option>
      )}
      {names.map((name) => (
        <option key={name} value={name}>
          {name}
        </option>
      ))}
    </>
  );
}
