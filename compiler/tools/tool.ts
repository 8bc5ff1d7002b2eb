// The tools that can be bundled, and their paths in a bundle.

import * as z from 'zod';
import { line, type ValueOf } from '../cluster/hosts.ts';

/** The etcd tools, which are bundled either all together or not at all. */
export const etcdTools = ['etcd', 'etcdctl', 'etcdutl'] as const;
export const toolNames = [...etcdTools, 'jq', 'age'] as const;
export type ToolName = (typeof toolNames)[number];

/** Supported architectures, named as in etcd releases. */
const architectures = ['amd64', 'arm64'] as const;
export type Architecture = (typeof architectures)[number];

const bundledTool = z.strictObject({
  /**
   * The tool's name. `ace` (pgEdge ACE) is accepted because a plan.json of format plan/6 or older may list it. No
   * current script uses that tool.
   */
  name: z.enum([...toolNames, 'ace']),
  architecture: z.enum(architectures),
  /** The tool's version, such as `3.6.8`. */
  version: line.regex(/^[0-9]+(\.[0-9]+)+$/u),
  sha256: line.regex(/^[0-9a-f]{64}$/u),
});
export type BundledTool = ValueOf<typeof bundledTool>;

/** The list of tools in plan.json, sorted by path and without duplicates. */
export const bundledTools = z
  .array(bundledTool)
  .min(1)
  .refine((tools) => isSorted(tools.map(toolPath)), {
    error: 'tools must be unique and sorted by architecture and name',
  });

/** Returns a path such as `tools/amd64/etcdctl`. */
export function toolPath({ architecture, name }: Pick<BundledTool, 'architecture' | 'name'>) {
  return `tools/${architecture}/${name}`;
}

/** A binary file in a bundle. */
export interface ToolFile {
  readonly path: string;
  readonly mode: 0o755;
  readonly bytes: Uint8Array;
}

function isSorted(paths: readonly string[]): boolean {
  return paths.every((path, at) => at === 0 || (paths[at - 1] ?? '') < path);
}
