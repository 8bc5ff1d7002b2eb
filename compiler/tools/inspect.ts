// Finds and validates the binaries passed with --tools.

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { createDiagnosticFactory, type Diagnostic, hasErrors } from '../diagnostics/diagnostic.ts';
import { fail, listFailures, type Result } from '../diagnostics/result.ts';
import { readFileBytes } from '../io/read.ts';
import { sha256 } from '../io/sha256.ts';
import { readElf } from './elf.ts';
import {
  type Architecture,
  type BundledTool,
  etcdTools,
  type ToolFile,
  type ToolName,
  toolPath,
} from './tool.ts';
import { describeSupportedVersions, detectVersion, isSupportedVersion } from './version.ts';

export interface FoundTool extends BundledTool {
  readonly file: string;
  /** Whether the tool was run to find its version. If not, the version was read from the binary. */
  readonly ran: boolean;
}

/** The tools that go into a bundle, and any warnings. */
export type Inspected = Result<{ tools: readonly FoundTool[]; diagnostics: readonly Diagnostic[] }>;

/** The largest accepted tool. For comparison, an etcd binary is about 30 MB. */
const maxToolBytes = 256 * 1024 * 1024;
/** Limits on the search for tools, in case --tools names a large, unrelated directory by mistake. */
const maxDepth = 4;
const maxEntries = 10_000;

/** Matches a tool's file name, including the names of jq's releases, such as `jq-linux-amd64` and `jq-linux64`. */
const nameForm = /^(etcd|etcdctl|etcdutl|jq|age)(?:-linux-?(?:amd64|x86_64|64|arm64|aarch64))?$/u;

/** Finds and checks the tools in a directory. Symbolic links are not followed, and other files are ignored. */
export async function inspectTools(directory: string): Promise<Inspected> {
  const listed = findToolFiles(directory);
  if (!listed.ok) return listed;
  const results = await Promise.all(
    listed.candidates.map(({ path, name }) => inspectBinary(path, name)),
  );
  const found = results.flatMap((each) => (each.ok ? [each.tool] : []));
  const diagnostics = [
    ...results.flatMap((each) => each.diagnostics),
    ...checkForConflictingBinaries(found),
    ...(results.every(({ ok }) => ok) ? checkEtcdToolsComplete(directory, found) : []),
  ];
  if (hasErrors(diagnostics)) return fail(...diagnostics);
  const tools = new Map(found.map((tool) => [toolPath(tool), tool]));
  const sorted = [...tools].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, tool]) => tool);
  return { ok: true, tools: sorted, diagnostics };
}

/** Keeps only those fields of each tool that plan.json records. */
export function toPlanToolEntries(tools: readonly FoundTool[]): readonly BundledTool[] {
  return tools.map(({ name, architecture, version, sha256 }) => ({
    name,
    architecture,
    version,
    sha256,
  }));
}

/** Reads each tool's binary for the bundle. Throws if a binary has changed since it was inspected. */
export function* readToolFiles(tools: readonly FoundTool[]): Generator<ToolFile> {
  for (const tool of tools) {
    const read = readFileBytes(tool.file, maxToolBytes);
    if (!read.ok) throw new Error(`${tool.file}: ${read.reason}`);
    const { bytes } = read;
    if (sha256(bytes) !== tool.sha256)
      throw new Error(`${tool.file} changed after it was inspected`);
    yield { path: toolPath(tool), mode: 0o755, bytes };
  }
}

/**
 * Finds the tools that a plan.json lists, and verifies their checksums. The directory tools/ is next to plan.json. In a
 * bundle of an earlier release, it is one level higher.
 */
export function findToolsListedInPlan(folder: string, tools: readonly BundledTool[]): Inspected {
  const results = tools.map((tool): Result<{ tool: FoundTool }> => {
    const path = toolPath(tool);
    const places = [join(folder, path), join(folder, '..', path)];
    for (const file of places) {
      const read = readFileBytes(file, maxToolBytes);
      if (!read.ok) continue;
      if (sha256(read.bytes) === tool.sha256)
        return { ok: true, tool: { ...tool, file, ran: false } };
      return fail(
        createToolDiagnostic('TOOL009', file, `the plan expects sha256:${tool.sha256} for ${path}`),
      );
    }
    return fail(
      createToolDiagnostic(
        'TOOL009',
        places[0] ?? path,
        `${path} is listed in the plan but missing`,
      ),
    );
  });
  const failures = listFailures(results);
  if (failures.length > 0) return fail(...failures);
  const found = results.flatMap((each) => (each.ok ? [each.tool] : []));
  return { ok: true, tools: found, diagnostics: [] };
}

type Candidate = { readonly path: string; readonly name: ToolName };

/** Lists the files that are named like a tool. */
function findToolFiles(directory: string): Result<{ candidates: readonly Candidate[] }> {
  const found: Candidate[] = [];
  let entries = 0;
  const walk = (folder: string, depth: number): void => {
    for (const entry of readdirSync(folder, { withFileTypes: true })) {
      entries += 1;
      if (entries > maxEntries) throw new Error(`more than ${maxEntries} files`);
      const path = join(folder, entry.name);
      const name = nameForm.exec(entry.name)?.[1] as ToolName | undefined;
      if (entry.isDirectory()) {
        if (depth < maxDepth) walk(path, depth + 1);
      } else if (name !== undefined) {
        found.push({ path, name });
      }
    }
  };
  try {
    if (!statSync(directory).isDirectory()) throw new Error('it is not a directory');
    walk(directory, 0);
  } catch (error) {
    const because = error instanceof Error ? error.message : String(error);
    return fail(
      createToolDiagnostic(
        'TOOL001',
        directory,
        `the tools in ${directory} cannot be read: ${because}`,
      ),
    );
  }
  return { ok: true, candidates: found.sort((a, b) => (a.path < b.path ? -1 : 1)) };
}

async function inspectBinary(
  file: string,
  name: ToolName,
): Promise<Result<{ tool: FoundTool; diagnostics: readonly Diagnostic[] }>> {
  const read = readFileBytes(file, maxToolBytes);
  if (!read.ok) {
    return fail(createToolDiagnostic('TOOL003', file, `${name} cannot be used: ${read.reason}`));
  }
  const { bytes } = read;
  const elf = readElf(bytes);
  if (!elf.ok) {
    return fail(createToolDiagnostic('TOOL004', file, `${name} cannot be used: ${elf.reason}`));
  }
  const { architecture, needed } = elf;
  const found = await detectVersion(name, architecture, bytes);
  if (!found.ok) {
    return fail(
      createToolDiagnostic(
        'TOOL007',
        file,
        `cannot determine the version of ${name}: ${found.reason}`,
      ),
    );
  }
  if (!isSupportedVersion(name, found.version)) {
    const wanted = describeSupportedVersions(name);
    const what = `${name} is ${found.version}, but ${wanted} is required`;
    return fail(createToolDiagnostic('TOOL006', file, what));
  }
  const { version, ran } = found;
  const tool = { name, architecture, version, ran, sha256: sha256(bytes), file };
  const libraries = needed.join(', ');
  const warning = createToolDiagnostic(
    'TOOL008',
    file,
    `${name} for ${architecture} needs ${libraries}`,
  );
  return { ok: true, diagnostics: needed.length > 0 ? [warning] : [], tool };
}

/** Reports an error if two different binaries are the same tool for the same architecture. */
function checkForConflictingBinaries(found: readonly FoundTool[]): readonly Diagnostic[] {
  const first = new Map<string, FoundTool>();
  return found.flatMap((tool) => {
    const other = first.get(toolPath(tool)) ?? tool;
    first.set(toolPath(tool), other);
    if (other.sha256 === tool.sha256) return [];
    const what = `found a second ${tool.name} for ${tool.architecture}, which differs from ${other.file}`;
    return [createToolDiagnostic('TOOL005', tool.file, what)];
  });
}

/** Checks that etcd, etcdctl and etcdutl are all present for each architecture. */
function checkEtcdToolsComplete(
  directory: string,
  found: readonly FoundTool[],
): readonly Diagnostic[] {
  const present = [...new Set(found.map(({ architecture }) => architecture))];
  if (present.length === 0) {
    return [
      createToolDiagnostic(
        'TOOL002',
        directory,
        `none of ${etcdTools.join(', ')} found in ${directory}`,
      ),
    ];
  }
  const has = (architecture: Architecture, name: ToolName) =>
    found.some((tool) => tool.architecture === architecture && tool.name === name);
  return present.flatMap((architecture) => {
    const missing = etcdTools.filter((name) => !has(architecture, name));
    if (missing.length === 0) return [];
    const what = `for ${architecture}, ${missing.join(', ')} is missing in ${directory}`;
    return [createToolDiagnostic('TOOL002', directory, what)];
  });
}

const createToolDiagnostic = createDiagnosticFactory({
  TOOL001: ['The tools cannot be bundled.', 'Specify a readable directory.'],
  TOOL002: [
    'The scripts need all three etcd tools for each architecture.',
    'Unpack the etcd release for this architecture into the directory.',
  ],
  TOOL003: [
    'Only regular files can be verified and bundled.',
    'Replace it with the binary itself, or remove it from the directory.',
  ],
  TOOL004: [
    'Bundled tools must run on the hosts as they are.',
    'Use the official Linux binary for amd64 or arm64.',
  ],
  TOOL005: ['It is not clear which of them was meant.', 'Remove one of the two.'],
  TOOL006: [
    'The scripts depend on these versions. In particular, the Control Plane cannot read data that etcd 3.7 has opened.',
    'Use a supported version.',
  ],
  TOOL007: [
    'The wrong version could damage the data.',
    'Use the official binary, or compile on a machine of the same architecture.',
  ],
  TOOL008: [
    'The tool will not start on a host without these libraries.',
    'Use a statically linked binary, or install the libraries on every host.',
  ],
  TOOL009: [
    'The scripts of this plan accept only the tools that it lists.',
    'Copy tools/ from the original bundle, or recompile the inventory.',
  ],
});
