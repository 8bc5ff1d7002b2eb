// Parses and validates an inventory, reporting all problems with their positions.

import type * as z from 'zod';
import { compareHosts, type Host } from '../cluster/hosts.ts';
import type { Voter } from '../cluster/quorum.ts';
import { namedBecause } from '../cluster/quorum.ts';
import { type Code, isCode } from '../diagnostics/codes.ts';
import {
  createDiagnostic,
  type Diagnostic,
  findClosestMatch,
  hasErrors,
  sortDiagnostics,
} from '../diagnostics/diagnostic.ts';
import { fail, type Result } from '../diagnostics/result.ts';
import { asRecord, isObject } from '../io/json.ts';
import { describeCharacter, findUnusualCharacter, truncate } from '../text/characters.ts';
import { hasTargetPassword } from '../text/passwords.ts';
import { canonicalAddress } from './address.ts';
import {
  type DetectedFileType,
  detectNonInventoryJson,
  detectStackFile,
  detectYamlOrToml,
} from './file-type.ts';
import {
  initHint,
  type JsonDocument,
  type Locate,
  maxProblems,
  type Path,
  readJson,
} from './json.ts';
import { tidyPastedValues } from './pasted.ts';
import { getPlaceholderHint } from './placeholder.ts';
import { checkInventoryRules } from './rules/all.ts';
import { type Draft, type DraftHost, markHostsLost } from './rules/draft.ts';
import {
  apiObject,
  beforeObject,
  defaultDataDirectory,
  hostObject,
  type Inventory,
  type InventoryText,
  inventoryObject,
  orchestratorField,
  portsObject,
  recoveryObject,
  serviceName,
  snapshotObject,
  swarmObject,
  systemdObject,
} from './schema.ts';
import { removeOptionalPlaceholders } from './unanswered.ts';

export interface ParsedInventory {
  readonly inventory: Inventory;
  /**
   * The hosts with the states that the user has declared. They are kept here because the field `inventory` omits the
   * states if quorum is not lost.
   */
  readonly declared: readonly Voter[];
  /**
   * Finds a value's position in the file. An index into `hosts` refers to the file's order, not to the sorted order.
   */
  readonly locate: Locate;
  /** Warnings and notes. */
  readonly diagnostics: readonly Diagnostic[];
}

export type ParseResult = Result<ParsedInventory>;

/**
 * Reads an inventory. Never throws because of its text. Syntax problems are reported alone, because
 * nothing else can be checked then; all other problems are reported together, ordered by position.
 *
 * @param file name for the diagnostics; nothing is read from it
 * @param lost host ids and zones given with `--lost`
 * @param irrelevant problems that do not matter to the caller
 */
export function parseInventory(
  text: string,
  file: string,
  lost: readonly string[] = [],
  irrelevant: ReadonlySet<Code> = new Set(),
): ParseResult {
  const secret =
    checkForPrivateKey(text, file) ??
    (irrelevant.has('INV071') ? null : checkForTargetPassword(text, file));
  if (secret !== null) return fail(secret);
  const document = readJson(text, file);
  const other = document.broken
    ? detectStackFile(text, file)
    : detectNonInventoryJson(document.value, file);
  if (other !== null) return fail(describeWrongFileType(other, file));
  const language = document.broken ? detectYamlOrToml(text) : null;
  if (language !== null) return fail(describeNonJsonFormat(language, file));
  if (document.broken) return { ok: false, diagnostics: sortDiagnostics(document.diagnostics) };
  const skipped = removeOptionalPlaceholders(document, file);
  tidyPastedValues(document.value);
  applySystemdDefaults(document.value);
  let checked = inventoryObject.safeParse(document.value);
  if (!checked.success && unquoteNumbers(document.value, checked.error.issues)) {
    checked = inventoryObject.safeParse(document.value);
  }
  const issues: readonly Issue[] = checked.success
    ? []
    : checked.error.issues.slice(0, maxProblems);
  const draft = checked.success
    ? toValidationDraft(checked.data, lost)
    : collectValidFields(document.value, lost);
  const diagnostics = sortDiagnostics([
    ...document.diagnostics,
    ...skipped,
    ...issues.flatMap((issue) => describeSchemaIssue(issue, document, file)),
    ...checkInventoryRules(draft, file, document.locate).filter(
      ({ code }) => !irrelevant.has(code),
    ),
  ]);
  if (!checked.success || hasErrors(diagnostics)) return { ok: false, diagnostics };
  // If quorum survives the declared losses, ignore them, and compile the bundle as if before an incident.
  const isKept = diagnostics.some(({ code }) => code === 'INV034');
  const inventory = completeInventory(checked.data, lost, isKept);
  const declared = markHostsLost(checked.data.hosts, lost);
  return { ok: true, inventory, declared, locate: document.locate, diagnostics };
}

/**
 * Returns an error if the inventory contains a private key. Diagnostics normally quote the offending line, which could
 * print the key. So this error has no position, and no other error is reported with it.
 */
function checkForPrivateKey(text: string, file: string): Diagnostic | null {
  const offset = text.search(/AGE-SECRET-KEY-(PQ-)?1|-----BEGIN [A-Z ]{0,20}PRIVATE KEY-----/iu);
  if (offset < 0) return null;
  return createDiagnostic('INV015', file, {
    what: `line ${text.slice(0, offset).split('\n').length} contains a private key`,
    why: 'The inventory is copied into the bundle, and from there to every host.',
    remedy: 'Remove the key. "age-keygen -y KEYFILE" prints the public key for before.recipients.',
  });
}

/**
 * Returns an error if a backup target contains a password. The error does not quote the offending line. This check runs
 * before parsing, because the diagnostic for a syntax error on that line would print the password.
 */
function checkForTargetPassword(text: string, file: string): Diagnostic | null {
  for (const found of text.matchAll(/"(rsync|rclone)"\s*:\s*"((?:[^"\\\n]|\\.){0,2048})/gu)) {
    const [, program = '', value = ''] = found;
    if (!hasTargetPassword(decodeEscapes(value), program)) continue;
    return createDiagnostic('INV071', file, {
      what: `before.${program} on line ${text.slice(0, found.index).split('\n').length} contains a password`,
      why: 'It would be written into the bundle, the logs and a command line that every user of a server can read.',
      remedy:
        'Remove the password. rsync logs in with the SSH key of root, and rclone with a remote from "sudo rclone config".',
    });
  }
  return null;
}

/** Decodes JSON escapes such as `\n`. Returns the text unchanged if it has an invalid escape. */
function decodeEscapes(text: string): string {
  try {
    return String(JSON.parse(`"${text}"`));
  } catch {
    return text;
  }
}

/** Fills in the defaults for systemd before validation, because a schema default cannot depend on another field. */
function applySystemdDefaults(value: unknown): void {
  const { orchestrator, hosts } = asRecord(value);
  if (orchestrator !== 'systemd' || !Array.isArray(hosts)) return;
  for (const host of hosts) {
    if (isObject(host) && host.dataDirectory === undefined) {
      Object.assign(host, { dataDirectory: defaultDataDirectory.systemd });
    }
  }
}

function describeWrongFileType({ what, command }: DetectedFileType, file: string): Diagnostic {
  return createDiagnostic('INV060', [file, { line: 1, column: 1 }], {
    what: `this is ${what}, not an inventory`,
    why: 'Another command reads it.',
    remedy: `Use: ${command}`,
  });
}

function describeNonJsonFormat(language: string, file: string): Diagnostic {
  return createDiagnostic('INV001', [file, { line: 1, column: 1 }], {
    what: `this looks like ${language}, but an inventory has to be JSON`,
    why: 'Nothing else can be checked until the file is valid JSON.',
    remedy: `Convert it to JSON, which may have // comments here. ${initHint}`,
  });
}

/** Fills in the defaults that depend on other fields, and sorts the hosts. */
function completeInventory(
  text: InventoryText,
  lost: readonly string[],
  isKept: boolean,
): Inventory {
  const { cluster, notes, orchestrator, swarm, systemd, api, before, recovery } = text;
  const hosts = markHostsLost(text.hosts, lost).map(
    (host): Host => ({
      id: host.id,
      addresses: requireAtLeastOneAddress(
        host.addresses.map((each) => canonicalAddress(each) ?? each),
      ),
      mode: host.mode,
      dataDirectory: host.dataDirectory,
      ports: host.ports,
      service: orchestrator === 'systemd' ? systemd.unit : serviceName(swarm.stack, host),
      machineId: host.machineId,
      state: isKept ? null : host.state,
      notes: host.notes,
      ...(host.zone === null ? {} : { zone: host.zone }),
    }),
  );
  const { revisionBump: bump, because, ...asked } = recovery;
  return {
    cluster,
    notes,
    orchestrator,
    swarm,
    systemd,
    api,
    before,
    hosts: hosts.sort(compareHosts),
    recovery: {
      ...asked,
      revisionBump: bump === 'none' ? null : bump,
      // The field `because` explains the choice of recovery host. Drop it wherever plan.json drops it, so that an
      // inventory rebuilt from plan.json equals this one.
      ...(because === null || because === namedBecause || asked.host === null ? {} : { because }),
    },
  };
}

function requireAtLeastOneAddress(addresses: readonly string[]): Host['addresses'] {
  const [first, ...rest] = addresses;
  if (first === undefined) throw new Error('parse: the schema accepted a host without an address');
  return [first, ...rest];
}

function toValidationDraft({ hosts, ...settings }: InventoryText, lost: readonly string[]): Draft {
  return { hosts: hosts.map((host, index) => ({ ...host, index })), ...settings, lost };
}

/** Collects the valid fields of an invalid inventory. The checks that compare several fields can then still run. */
function collectValidFields(value: unknown, lost: readonly string[]): Draft {
  const { hosts, orchestrator, swarm, systemd, before, recovery, api } = asRecord(value);
  const { snapshot } = asRecord(recovery);
  return {
    hosts: (Array.isArray(hosts) ? hosts : []).map((host: unknown, index): DraftHost => {
      const { ports } = asRecord(host);
      const valid = pickValidFields(hostObject.shape, host);
      return { ...valid, ports: pickValidFields(portsObject.unwrap().shape, ports), index };
    }),
    orchestrator: orchestratorField.safeParse(orchestrator).data ?? null,
    systemd: pickValidFields(systemdObject.unwrap().shape, systemd),
    before: pickValidFields(beforeObject.unwrap().shape, before),
    swarm: pickValidFields(swarmObject.unwrap().shape, swarm),
    recovery: {
      ...pickValidFields(recoveryObject.unwrap().shape, recovery),
      snapshot: pickValidFields(snapshotObject.unwrap().shape, snapshot),
    },
    api: apiObject.safeParse(api).data ?? null,
    lost,
  };
}

/** Returns those fields of an object that pass their own schema. If the object is missing, returns the defaults. */
function pickValidFields<Shape extends Readonly<Record<string, z.ZodType>>>(
  shape: Shape,
  value: unknown,
): { readonly [Key in keyof Shape]?: z.output<Shape[Key]> } {
  if (value !== undefined && !isObject(value)) return {};
  const given = asRecord(value);
  const entries = Object.entries(shape).flatMap(([key, field]) => {
    const checked = field.safeParse(given[key]);
    return checked.success ? [[key, checked.data]] : [];
  });
  // The only cast of this module: Object.fromEntries loses the type of each key.
  return Object.fromEntries(entries) as { [Key in keyof Shape]?: z.output<Shape[Key]> };
}

type Issue = z.core.$ZodIssue;

/**
 * Converts quoted numbers such as "3000" to numbers. Users often leave the quotes when they fill in a placeholder.
 * Returns true if any value was converted.
 */
function unquoteNumbers(root: unknown, issues: readonly Issue[]): boolean {
  let found = false;
  for (const issue of issues) {
    if (issue.code !== 'invalid_type' || !['int', 'number'].includes(issue.expected)) continue;
    const path = convertZodPath(issue.path);
    const { parent, value } = findValueAtPath(root, path);
    if (typeof value !== 'string' || !/^\d+$/u.test(value)) continue;
    found = Reflect.set(Object(parent), path.at(-1) ?? '', Number(value)) || found;
  }
  return found;
}

function describeSchemaIssue(
  issue: Issue,
  document: JsonDocument,
  file: string,
): readonly Diagnostic[] {
  const path = convertZodPath(issue.path);
  const label = formatPath(path);
  const report = (code: Code, words: Pick<Diagnostic, 'what' | 'why' | 'remedy'>) =>
    createDiagnostic(code, [file, document.locate(path)], words);
  const { found, parent, value } = findValueAtPath(document.value, path);
  const key = path.at(-1);
  const how = getPlaceholderHint(value);
  if (how !== null) {
    return [
      report('INV061', {
        what: `${label} is not answered yet`,
        why: '"plan init" could not determine this value.',
        remedy: how === '' ? 'Replace the placeholder with the real value.' : `Answer it: ${how}`,
      }),
    ];
  }

  if (!found && typeof key === 'string' && isObject(parent)) {
    return [
      report('INV005', {
        what: `"${key}" is missing from ${formatPath(path.slice(0, -1)) || 'the inventory'}`,
        why: 'It is required and has no default.',
        remedy: missingRemedies[key] ?? `Add "${key}"; "plan schema" describes it.`,
      }),
    ];
  }
  switch (issue.code) {
    case 'unrecognized_keys':
      return issue.keys
        .slice(0, maxProblems)
        .map((unknown) => describeUnknownKey(issue, path, unknown, document, file));
    case 'custom': {
      const code: unknown = issue.params?.code;
      if (typeof code !== 'string' || !isCode(code)) break;
      if (code === 'INV016') {
        // The URL may contain a password, so neither the value nor its line is shown.
        return [
          createDiagnostic(code, file, {
            what: `${label} is not a supported proxy URL`,
            why: `It must be ${issue.message}.`,
            remedy: 'Use the form http://HOST:PORT.',
          }),
        ];
      }
      return [
        report(code, {
          what: `${label} is ${formatValueBriefly(value)}`,
          why: `It must be ${issue.message}.${describeUnusualCharacter(value)}`,
          remedy: malformedRemedies[code] ?? 'Correct the value.',
        }),
      ];
    }
    case 'invalid_type':
      if (typeof value === 'number' && ['int', 'number'].includes(issue.expected)) {
        return [report('INV012', describeOutOfRange(label, value, 'a whole number'))];
      }
      return [
        report(
          'INV006',
          describeWrongType(label, value, typeLabels[issue.expected] ?? issue.expected),
        ),
      ];
    case 'invalid_value': {
      const options = issue.values.map(String);
      if (typeof value !== 'string') {
        return [
          report('INV006', describeWrongType(label, value, `one of ${formatQuotedList(options)}`)),
        ];
      }
      return [report('INV007', describeInvalidEnumValue(label, value, options))];
    }
    case 'invalid_union': {
      if ('options' in issue && Array.isArray(issue.options)) {
        const options = issue.options.map(String);
        if (typeof value === 'string')
          return [report('INV007', describeInvalidEnumValue(label, value, options))];
        return [
          report('INV006', describeWrongType(label, value, `one of ${formatQuotedList(options)}`)),
        ];
      }
      const words = issue.errors.flatMap(listLiterals);
      if (typeof value === 'string' && words.length > 0) {
        const why = `It must be ${issue.message}.${describeUnusualCharacter(value)}`;
        return [report('INV007', { ...describeInvalidEnumValue(label, value, words), why })];
      }
      // The value fits no branch of a zod union. The user probably meant the branch for the value's type, so report
      // that branch's errors.
      const meant = issue.errors.find((branch) =>
        branch.every((inner) => matchesBranchType(inner, value)),
      );
      if (meant === undefined)
        return [report('INV006', describeWrongType(label, value, issue.message))];
      return meant.flatMap((inner) =>
        describeSchemaIssue({ ...inner, path: [...issue.path, ...inner.path] }, document, file),
      );
    }
    case 'too_small':
    case 'too_big': {
      const limit =
        issue.code === 'too_small' ? `at least ${issue.minimum}` : `at most ${issue.maximum}`;
      if (typeof value === 'number')
        return [report('INV012', describeOutOfRange(label, value, limit))];
      // zod also checks the length of a string that was given instead of a list. Skip that length error, because the
      // wrong type has already been reported.
      if (!Array.isArray(value)) return [];
      return [
        report('INV013', {
          what: `${label} has ${value.length} elements`,
          why: `It must have ${limit}.`,
          remedy:
            issue.code === 'too_small' ? 'Add the missing elements.' : 'Remove some elements.',
        }),
      ];
    }
    default:
      break;
  }
  return [
    report('INV006', {
      what: `${label} is ${formatValueBriefly(value)}`,
      why: 'The schema of the inventory does not allow this value.',
      remedy: 'Use a value that "plan schema" allows.',
    }),
  ];
}

function describeUnknownKey(
  issue: Issue,
  path: Path,
  key: string,
  document: JsonDocument,
  file: string,
): Diagnostic {
  // For an unknown key, our schema puts the list of known keys into the error message.
  const known = issue.message.split(' ');
  const close = findClosestMatch(key, known);
  const position = document.locateKey([...path, key]);
  return createDiagnostic('INV004', [file, position], {
    what: `unknown key "${truncate(key, 60)}" in ${formatPath(path) || 'the inventory'}`,
    why: `The key would be ignored and a default used instead.${describeUnusualCharacter(key)}`,
    remedy: close === null ? describeKnownKeys(known) : `Did you mean "${close}"?`,
  });
}

function describeKnownKeys(known: readonly string[]): string {
  const list = `Known keys here: ${known.join(', ')}.`;
  // With plain HTTP, the `api` object allows only the key `scheme`. Any other key suggests that the user meant HTTPS.
  return known.join() === 'scheme' ? `${list} Certificates need "scheme": "https".` : list;
}

/** Lists the literal values that one branch of a zod union accepts. */
function listLiterals(branch: readonly Issue[]): readonly string[] {
  return branch.flatMap((inner) =>
    inner.code === 'invalid_value' && inner.path.length === 0 ? inner.values.map(String) : [],
  );
}

/**
 * Tells from a zod error whether a value has the type that one branch of a union expects. `inner` is one of that
 * branch's errors. An error about a nested field or a range, for example, shows that the type itself was right.
 */
function matchesBranchType(inner: Issue, value: unknown): boolean {
  if (inner.path.length > 0) return true;
  if (inner.code === 'invalid_type') return typeof value === 'number' && inner.expected === 'int';
  return inner.code !== 'invalid_value';
}

function describeWrongType(label: string, value: unknown, wanted: string) {
  return {
    what: `${label || 'the inventory'} must be ${wanted}, not ${describeJsonType(value)}`,
    why: 'Values are not converted to another type.',
    remedy:
      label === ''
        ? `It begins with {"cluster": NAME, "hosts": [. ${initHint}`
        : suggestTypeFix(value, wanted),
  };
}

function suggestTypeFix(value: unknown, wanted: string): string {
  if (wanted === typeLabels.string && typeof value === 'number')
    return 'Put the value in double quotes.';
  if (wanted === typeLabels.array) return 'Put the value in square brackets.';
  return `Write ${wanted}.`;
}

function describeInvalidEnumValue(label: string, value: string, options: readonly string[]) {
  const close = findClosestMatch(value, options);
  return {
    what: `${label} is ${formatValueBriefly(value)}`,
    why: `It must be ${options.length > 1 ? 'one of ' : ''}${formatQuotedList(options)}.${describeUnusualCharacter(value)}`,
    remedy: close === null ? 'Use one of these values.' : `Did you mean "${close}"?`,
  };
}

function describeOutOfRange(label: string, value: number, limit: string) {
  return {
    what: `${label} is ${value}`,
    why: `It must be ${limit}.`,
    remedy: 'Correct the number. "plan schema" shows unit, range and default.',
  };
}

const typeLabels: Readonly<Record<string, string>> = {
  string: 'text in double quotes',
  number: 'a number',
  int: 'a whole number',
  boolean: 'true or false',
  object: 'an object in braces',
  array: 'a list in square brackets',
};

const malformedRemedies: Partial<Readonly<Record<Code, string>>> = {
  INV008: 'Use the name from the running cluster. Other formats are not supported.',
  INV009: 'Use an address of this host. Put ports into "ports".',
  INV010: 'Use the absolute path that "realpath" prints on the host.',
  INV011: 'Copy it from the output of sha256sum, or from /etc/machine-id.',
  INV015: 'Copy the output of "age-keygen -y KEYFILE", or the line in an SSH .pub file.',
  INV017: 'Choose a name such as "eu-central-1a" or "rack-12".',
};

const missingRemedies: Readonly<Record<string, string>> = {
  id: 'Add "id": the PGEDGE_HOST_ID of the host, as listed by GET /v1/hosts.',
  addresses: 'Add "addresses": a list of the addresses by which other hosts reach it.',
  mode: 'Add "mode": "server" or "client". GET /v1/hosts shows it as etcd_mode.',
  scheme: 'Add "scheme": "http" or "https".',
};

function describeJsonType(value: unknown): string {
  if (value === null) return 'null';
  if (Array.isArray(value)) return 'a list';
  if (typeof value === 'object') return 'an object';
  if (typeof value === 'string') return 'text';
  return typeof value === 'number' ? 'a number' : String(value);
}

function formatValueBriefly(value: unknown): string {
  return truncate(JSON.stringify(value) ?? String(value), 60);
}

/** Names a value's first character that is not printable ASCII. The user may not see that the character is unusual. */
function describeUnusualCharacter(value: unknown): string {
  const strange = typeof value === 'string' ? findUnusualCharacter(value) : null;
  return strange === null ? '' : ` It contains ${describeCharacter(strange)}.`;
}

function formatQuotedList(words: readonly string[]): string {
  return words.map((word) => `"${word}"`).join(', ');
}

function formatPath(path: Path): string {
  return path
    .map((step, i) => (typeof step === 'number' ? `[${step}]` : `${i === 0 ? '' : '.'}${step}`))
    .join('');
}

function convertZodPath(path: readonly PropertyKey[]): Path {
  return path.map((step) => (typeof step === 'symbol' ? String(step) : step));
}

function findValueAtPath(root: unknown, path: Path) {
  let [found, parent, value]: [boolean, unknown, unknown] = [true, undefined, root];
  for (const step of path) {
    parent = value;
    found = found && typeof value === 'object' && value !== null && Object.hasOwn(value, step);
    value = found ? Reflect.get(Object(value), step) : undefined;
  }
  return { found, parent, value };
}
