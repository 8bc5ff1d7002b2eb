// Recognizes a file that the user has passed by mistake instead of an inventory, and suggests the right command.

import { isObject } from '../io/json.ts';
import { quoteShellWord } from '../text/shell-quote.ts';

export interface DetectedFileType {
  readonly what: string;
  readonly command: string;
}

/** Identifies JSON that is clearly not an inventory, such as a plan.json. Returns null if it may be an inventory. */
export function detectNonInventoryJson(value: unknown, file: string): DetectedFileType | null {
  if (Array.isArray(value)) return isHostList(value) ? describeHostsResponse(file) : null;
  if (!isObject(value)) return null;
  const { format, hosts, cluster, $schema, properties } = value;
  if (typeof format === 'string' && format.startsWith('plan/')) {
    return { what: 'a plan', command: `plan emit ${quoteShellWord(file)} --out DIRECTORY` };
  }
  if (typeof format === 'string' && format.startsWith('evidence/')) {
    return {
      what: 'a triage.sh report',
      command: `plan choose ${quoteShellWord(file)} INVENTORY`,
    };
  }
  if (isObject(value.services)) return describeStackFile(file);
  if (cluster === undefined && isHostList(hosts)) return describeHostsResponse(file);
  if (typeof $schema === 'string' && isObject(properties)) {
    return { what: 'a JSON Schema', command: 'plan compile INVENTORY' };
  }
  return null;
}

/** Recognizes a stack file from its text. Returns null for any other text. */
export function detectStackFile(text: string, file: string): DetectedFileType | null {
  if (/^(?:services|"services"|'services'):/mu.test(text)) {
    return describeStackFile(file);
  }
  return null;
}

/** Whether a JSON value is an inventory, as opposed to a plan.json. */
export function isInventory(value: unknown): boolean {
  return isObject(value) && typeof value.cluster === 'string' && Array.isArray(value.hosts);
}

function describeHostsResponse(file: string): DetectedFileType {
  return {
    what: 'a GET /v1/hosts response',
    command: `plan init --from-hosts ${quoteShellWord(file)}`,
  };
}

function describeStackFile(file: string): DetectedFileType {
  return { what: 'a stack file', command: `plan init --from-stack ${quoteShellWord(file)}` };
}

/** Whether a JSON value is a list of hosts from the Control Plane's API. */
function isHostList(value: unknown): boolean {
  if (!Array.isArray(value)) return false;
  const [first]: readonly unknown[] = value;
  return isObject(first) && 'orchestrator' in first && 'data_dir' in first;
}

/** Recognizes an inventory that is written in YAML or TOML instead of JSON. */
export function detectYamlOrToml(text: string): 'YAML' | 'TOML' | null {
  if (/^\s*\{/mu.test(text.slice(0, text.search(/cluster|hosts/u)))) return null;
  if (/^["']?(?:cluster|hosts)["']?:(?:\s|$)/mu.test(text)) return 'YAML';
  return /^(?:cluster *=|\[\[hosts\]\])/mu.test(text) ? 'TOML' : null;
}
