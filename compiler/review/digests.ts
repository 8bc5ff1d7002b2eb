// The digests that `plan review --digests` records, and that `--known` compares.

import { createDiagnostic } from '../diagnostics/diagnostic.ts';
import { fail, type Result } from '../diagnostics/result.ts';
import {
  digestCodeAsOldReleases,
  readInventoryDigests,
  translatePlan3Digests,
} from '../earlier/digests.ts';
import {
  isRecoveryScript,
  removeFunctions,
  removeHeaderAndConstants,
  splitScript,
} from '../emit/parts.ts';
import { bundleInput, formatInputName, readInputText } from '../io/read.ts';
import { sha256 } from '../io/sha256.ts';
import { compareText } from '../text/characters.ts';
import { listExpectedChecksums, readPlanOfThisRelease } from './generated.ts';
import { type OpenBundle, readBundleFile, readRecoveryScript } from './open.ts';
import { listPlanValues } from './plan-values.ts';
import type { SharedCode } from './reading-list.ts';
import { countLines } from './sections.ts';

export interface NamedDigest {
  readonly sha256: string;
  /**
   * The digest to compare with an earlier review. It leaves out the inventory's values if the script is unmodified and
   * from this release. Editing the inventory then does not make the script look new. Each setting and each host has a
   * digest of its own, so those values still get reviewed.
   */
  readonly comparable: string;
  readonly name: string;
  /**
   * The name by which `--subject` selects this item. For a function, that is its library folder, such as `promotion`.
   * For anything else, it is `scripts`.
   */
  readonly subject: string;
  readonly lines: number;
  readonly scripts: readonly string[];
  /** The value of a setting, or the settings of a host. Unset for code. */
  readonly value?: string;
}

export const scriptsModule = 'scripts';

/** Matches the documents of a bundle. Any other file is treated as executable, and so must be reviewed. */
const documents =
  /(?:^|\/)(?:(?:plan|inventory)\.json|README\.md|bundle\.lock|(?:AUDIT|REVIEW|RUNBOOK|manual\/[\w-]+)\.(?:md|html)|SHA256SUMS)$/u;

export const isDocument = (path: string): boolean => documents.test(path);

/**
 * Returns the text to review in a bundle's file. That is '' for an executable other than a script, and null for a
 * document or a missing file.
 */
export function readExecutable(bundle: OpenBundle, path: string): string | null {
  if (isDocument(path) || !bundle.scan.files.has(path)) return null;
  return (path.endsWith('.sh') && readBundleFile(bundle, path)) || '';
}

/**
 * Lists the digests that `plan review --digests` records. Each of these gets a digest: a script's own code, any other
 * executable file, a shared function, a setting and a host.
 */
export function listReviewDigests(
  bundle: OpenBundle,
  sharedCode: readonly SharedCode[],
): readonly NamedDigest[] {
  const plan = readPlanOfThisRelease(bundle.plans.get(''));
  const generated = plan && listExpectedChecksums(plan);
  const inventory = getInventoryDigests(bundle);
  const files = [...bundle.sums].flatMap(([path, sum]) => {
    const text = readExecutable(bundle, path);
    if (text === null) return [];
    const code = getScriptWithoutSharedCode(text);
    const isGenerated = generated?.get(path) === bundle.scan.files.get(path)?.sha256;
    const digestCode = () =>
      isGenerated
        ? sha256(getScriptWithoutSharedCode(removeHeaderAndConstants(text)))
        : digestCodeAsOldReleases(code, inventory);
    return {
      sha256: text === '' ? sum : sha256(code),
      comparable: text === '' ? sum : digestCode(),
      name: `${isRecoveryScript(text) ? 'page' : 'file'} ${path}`,
      subject: scriptsModule,
      lines: text === '' ? 0 : countLines(code),
      scripts: [path],
    };
  });
  const functions = sharedCode.map(({ digest, name, subject, lines, scripts }) => ({
    sha256: digest,
    comparable: digest,
    name: `function ${name}`,
    subject: subject || scriptsModule,
    lines,
    scripts,
  }));
  const values = (plan === null ? [] : listPlanValues(plan)).map(({ name, text }) => {
    const digest = sha256(`${name} ${text}`);
    return {
      sha256: digest,
      comparable: digest,
      name,
      subject: scriptsModule,
      lines: 0,
      scripts: [],
      value: text,
    };
  });
  const byName = (a: NamedDigest, b: NamedDigest) => compareText(a.name, b.name);
  return [...files.sort(byName), ...functions.sort(byName), ...values];
}

/** Returns a script without its shared functions, which have digests of their own. */
function getScriptWithoutSharedCode(text: string): string {
  const { main, functions } = splitScript(text);
  if (isRecoveryScript(text)) return main;
  // Return the whole text if no function is marked as shared. That happens with a script such as triage.sh from an
  // earlier release. Its digest covered the whole file then, and must stay the same.
  const shared = functions.filter(({ module }) => module !== '');
  return shared.length === 0 ? text : removeFunctions(text, shared);
}

/** Returns the scripts, functions and settings whose digests are not in the set `reviewed`. */
export function selectUnreviewed(
  bundle: OpenBundle,
  digests: readonly NamedDigest[],
  reviewed: ReadonlySet<string>,
): readonly NamedDigest[] {
  const inventory = getInventoryDigests(bundle);
  const translated = (bundle.isEarlier ? [...bundle.sums.keys()] : []).flatMap((path) => {
    const script = readRecoveryScript(bundle, path);
    return script === null
      ? []
      : translatePlan3Digests(script, splitScript(script), reviewed, inventory);
  });
  const covered = new Set([...reviewed, ...translated]);
  return digests.filter((item) => !covered.has(item.sha256) && !covered.has(item.comparable));
}

function getInventoryDigests({ scan }: OpenBundle): readonly string[] {
  return readInventoryDigests(
    [...scan.texts].find(([path]) => path.endsWith('plan.json'))?.[1] ?? '',
  );
}

/** Parses the output of `plan review --digests`. */
export async function readKnownDigests(
  given: string,
): Promise<Result<{ digests: ReadonlySet<string> }>> {
  const input = await readInputText(given, bundleInput);
  if (!input.ok) return input;
  const digests = new Set<string>();
  for (const [index, line] of input.text.split(/\r?\n/u).entries()) {
    if (line === '' || line.startsWith('#')) continue;
    const digest = /^([0-9a-f]{64}) {2}./u.exec(line)?.[1];
    if (digest === undefined) {
      return fail(
        createDiagnostic('REV006', [formatInputName(given), { line: index + 1, column: 1 }], {
          what: `expected a digest and a name, found: ${line.slice(0, 80)}`,
          why: 'The file may be corrupt, so it cannot show what was reviewed.',
          remedy: 'Regenerate the file with: plan review DIR --digests',
        }),
      );
    }
    digests.add(digest);
  }
  return { ok: true, digests };
}
