// What is there -> whether it is a bundle as stated by its SHA256SUMS, complete or for some of its hosts.

import * as z from 'zod';
import { checkLineEndings, manifestName, readManifest, signatureName } from '../bundle/bundle.ts';
import { absentHosts, scriptHosts } from '../bundle/detect.ts';
import { modeAdvice, modeFaults } from '../bundle/modes.ts';
import { type HostId, id } from '../cluster/hosts.ts';
import { createDiagnosticFactory, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { compareText } from '../util/characters.ts';
import { sha256 } from '../util/sha256.ts';
import type { ScannedFile } from './scan.ts';

/** A bundle that was looked at. */
export interface IntegrityInput {
  /** The sha256 of SHA256SUMS. */
  readonly manifest: string;
  readonly cluster: string;
  /** Every host of the cluster, in the order of the plan. */
  readonly hosts: readonly HostId[];
  /** The hosts whose scripts are there, and those whose scripts are not. */
  readonly present: readonly HostId[];
  readonly absent: readonly HostId[];
  /** By path of a script, the host that it runs on. */
  readonly scripts: ReadonlyMap<string, HostId>;
  /** Each path that SHA256SUMS lists and that is there. */
  readonly paths: readonly string[];
}

/** `judged` is null if it could not be judged. */
export interface IntegrityResult {
  readonly judged: IntegrityInput | null;
  readonly diagnostics: readonly Diagnostic[];
}

/** Compares what is there with SHA256SUMS. `name` is the directory or archive, for diagnostics. */
export function checkIntegrity(name: string, { files, texts }: ScannedFile): IntegrityResult {
  const text = texts.get(manifestName);
  const asText = checkLineEndings(name, text ?? '');
  if (asText !== null) return unjudged(asText);
  const sums = text === undefined ? null : readManifest(text);
  if (text === undefined || sums === null) {
    return unjudged(problem('BUN030', name, `there is no ${manifestName} of a bundle in ${name}`));
  }
  const stated = new Map(sums.map((sum) => [sum.path, sum.sha256]));
  const isAsStated = (path: string) => files.get(path)?.sha256 === stated.get(path);
  const plans = plansOf(
    [...stated.keys()].filter((path) => isAsStated(path)),
    texts,
  );
  const [plan] = plans;
  if (plan === undefined) {
    return unjudged(
      problem('BUN030', name, `${name} has no plan.json as stated in ${manifestName}`),
    );
  }
  const scripts = new Map(plans.flatMap((each) => [...each.scripts]));
  const absent = absentHosts(scripts, (path) => files.has(path));
  const missing = [...stated.keys()].filter((path) => !files.has(path));
  const changed = [...stated.keys()].filter((path) => files.has(path) && !isAsStated(path));
  const extra = [...files.keys()].filter(
    (path) => !stated.has(path) && path !== manifestName && path !== signatureName,
  );
  const diagnostics = [
    ...changed.map((path) =>
      problem(
        'BUN031',
        name,
        `${path} is sha256:${files.get(path)?.sha256}, not sha256:${stated.get(path)} (${manifestName})`,
      ),
    ),
    ...missing
      .filter((path) => !absent.has(scripts.get(path) ?? ''))
      .map((path) => problem('BUN032', name, `${path} is missing`)),
    ...extra.map((path) => problem('BUN033', name, `${path} is not listed in ${manifestName}`)),
    ...modeFaults(new Map([...files].map(([path, { mode }]) => [path, mode]))).map((fault) =>
      problem('BUN034', name, fault),
    ),
  ];
  const hosts = plan.cluster.hosts.map(({ id }) => id);
  const withScripts = new Set(scripts.values());
  const judged = {
    manifest: sha256(text),
    cluster: plan.cluster.name,
    hosts,
    present: hosts.filter((host) => withScripts.has(host) && !absent.has(host)),
    absent: hosts.filter((host) => absent.has(host)),
    scripts,
    paths: [...stated.keys()].filter((path) => files.has(path)).sort(compareText),
  };
  return { judged, diagnostics };
}

/** What the plan of every release says of its cluster. */
const planObject = z.object({
  cluster: z.object({ name: id, hosts: z.array(z.object({ id })) }),
});

/** The plans that are as stated, each with its folder: one, or before an incident one for each host. */
function plansOf(paths: readonly string[], texts: ScannedFile['texts']) {
  return paths.flatMap((path) => {
    const [, folder] = /^((?:[^/]+\/)?)plan\.json$/u.exec(path) ?? [];
    if (folder === undefined) return [];
    const text = texts.get(path) ?? '';
    try {
      const value: unknown = JSON.parse(text);
      const { cluster } = planObject.parse(value);
      return [{ cluster, scripts: scriptHosts(value, folder) }];
    } catch {
      return [];
    }
  });
}

function unjudged(found: Diagnostic): IntegrityResult {
  return { judged: null, diagnostics: [found] };
}

const problem = createDiagnosticFactory({
  BUN030: [
    'Without it nothing shows which files are part of the bundle.',
    'Give a directory that "plan compile" wrote, or an archive that "plan pack" wrote.',
  ],
  BUN031: [
    'It is not the file that was compiled and reviewed.',
    'Do not use it. Copy the reviewed bundle again.',
  ],
  BUN032: ['The bundle is incomplete.', 'Copy the reviewed bundle again.'],
  BUN033: [
    'It was not reviewed with the bundle and could be run by mistake.',
    'Remove it from the bundle.',
  ],
  BUN034: modeAdvice,
});
