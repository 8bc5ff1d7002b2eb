// Determines a tool's version by running the tool. If the tool cannot run here, the version is read from its binary.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { failBecause, type Reason, type Result } from '../diagnostics/result.ts';
import { runProcess } from '../io/process.ts';
import type { Architecture, ToolName } from './tool.ts';

/** A tool's version. The field `ran` is false if the version was read from the binary without running the tool. */
type FoundVersion = Result<{ version: string; ran: boolean }, Reason>;

/** How long a tool may take to print its version. */
const timeoutMs = 10_000;

const versionCommands: Readonly<
  Record<ToolName, { readonly argument: string; readonly answer: RegExp }>
> = {
  etcd: { argument: '--version', answer: /^etcd Version: (\d+\.\d+\.\d+)/mu },
  etcdctl: { argument: 'version', answer: /^etcdctl version: (\d+\.\d+\.\d+)/mu },
  etcdutl: { argument: 'version', answer: /^etcdutl version: (\d+\.\d+\.\d+)/mu },
  age: { argument: '--version', answer: /^v?(\d+\.\d+\.\d+)/mu },
  jq: { argument: '--version', answer: /^jq-(\d+(?:\.\d+)+)/mu },
};

const etcdModule = /\tgo\.etcd\.io\/etcd\/api\/v3\tv(\d+\.\d+\.\d+)[\t\n]/gu;
const embeddedVersions: Readonly<Record<ToolName, RegExp>> = {
  etcd: etcdModule,
  etcdctl: etcdModule,
  etcdutl: etcdModule,
  jq: /\0(?:jq-)?(1\.\d{1,2}(?:\.\d{1,2})?)(?=\0)/gu,
  age: /(?:mod\tfilippo\.io\/age\t|main\.Version=)v?(\d+\.\d+\.\d+)/gu,
};

export async function detectVersion(
  name: ToolName,
  architecture: Architecture,
  bytes: Buffer,
): Promise<FoundVersion> {
  const here = { x64: 'amd64', arm64: 'arm64' }[process.arch as string];
  if (process.platform === 'linux' && here === architecture) return runVersionCommand(name, bytes);
  const version = readEmbeddedVersion(name, bytes);
  return version === null
    ? failBecause(
        `this ${architecture} binary cannot run here and has no unambiguous embedded version`,
      )
    : { ok: true, version, ran: false };
}

/** Runs a tool to get its version. Runs a temporary copy of the checked binary, with no environment and no input. */
async function runVersionCommand(name: ToolName, bytes: Buffer): Promise<FoundVersion> {
  const { argument, answer } = versionCommands[name];
  const folder = mkdtempSync(join(tmpdir(), 'plan-tool-'));
  try {
    const program = join(folder, name);
    writeFileSync(program, bytes, { mode: 0o700 });
    const ran = await runProcess('env', ['-i', program, argument], { cwd: folder, timeoutMs });
    // If the temporary directory is mounted noexec, read the version from the binary instead.
    if (ran.status === 126 && ran.firstLine?.includes('Permission denied')) {
      const version = readEmbeddedVersion(name, bytes);
      return version === null
        ? failBecause(`${folder} cannot run programs`)
        : { ok: true, version, ran: false };
    }
    const version = answer.exec(ran.stdout)?.[1];
    if (ran.status === 0 && version !== undefined) return { ok: true, version, ran: true };
    const output = ran.firstLine === null ? '' : `: ${ran.firstLine}`;
    return failBecause(
      `"${name} ${argument}" exited with ${ran.failure ?? `status ${ran.status}`}${output}`,
    );
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/**
 * Reads a tool's version from its binary, using Go's build information or jq's version string. Returns null unless
 * exactly one version is found.
 */
export function readEmbeddedVersion(name: ToolName, bytes: Buffer): string | null {
  const text = bytes.toString('latin1');
  const form = embeddedVersions[name];
  const found = new Set([...text.matchAll(form)].map(([, version = '']) => version));
  return found.size === 1 ? ([...found][0] ?? null) : null;
}

/** Whether a tool's version is supported: etcd 3.6, jq 1.6 or newer, or age 1.0 or newer. */
export function isSupportedVersion(name: ToolName, version: string): boolean {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  if (name === 'age') return major >= 1;
  if (name !== 'jq') return major === 3 && minor === 6;
  return major > 1 || (major === 1 && minor >= 6);
}

export function describeSupportedVersions(name: ToolName): string {
  if (name === 'age') return '1.0 or newer';
  return name === 'jq' ? '1.6 or newer' : '3.6';
}
