// Reads the scripts of old bundles, whose plan.json has the format plan/3. Those scripts list their commands in
// comments. Their reviews also hashed smaller pieces of code than `plan review` does today.

/** Whether an earlier release, whose plan.json had the format plan/3, generated this script. */
export function isPlan3Script(text: string): boolean {
  return text.includes('\n# --- page\n');
}

/**
 * Lists the commands that a script of an earlier release documents in comments under each step. A command marked `$`
 * always runs, and one marked `?` runs only if needed.
 */
export function listPlan3Steps(main: string) {
  const steps = main.matchAll(/^ {2}begin .*\n {2}(\w+).*\n(?: {4}.*\n)*((?: {2}#.*\n)*)/gmu);
  return [...steps].map(([, name = '', comments = '']) => ({
    name,
    lines: comments.split('\n').flatMap((line) => line.replace(/^ {2}# ?/u, '') || []),
  }));
}

/** Splits a script into the pieces that releases with format plan/3 hashed separately. */
export function splitPlan3Script(text: string) {
  const [header = '', main = '', functions = '', ...runtime] = text.split(
    /^(?=# --- (?:page$|functions:|engine:))/mu,
  );
  return {
    // A plan/3 review has no hash for the header. Include any code from there, so that it counts as unreviewed.
    main: [...splitBlocks(header), main],
    functions: splitBlocks(functions),
    runtime: splitBlocks(runtime.join('')),
  };
}

/** Splits code into functions and paragraphs of settings, each with the comment above it. */
function splitBlocks(text: string): readonly string[] {
  return (
    text.match(
      /(?:^#.*\n)*^(?:\w+\(\) [{(]\n[\s\S]*?^[})].*|[^#\n].*(?:\n(?!\w+\(\) [{(]$).+)*)/gmu,
    ) ?? []
  );
}
