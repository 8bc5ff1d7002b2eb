// Derives the core of a script: the code that a person has to read, because it changes something or decides whether
// to. check/read-only.ts verifies that all other code is unable to change a host or the cluster.

import { type BashFunction, parseFunctions, reparseFunctions } from '../bash/functions.ts';
import { memoize } from '../text/memoize.ts';
import { findFunctionsWithChanges } from './changes/collect.ts';
import { splitScript } from './parts.ts';

/**
 * Why a function is in the core:
 * - change: it declares a change, or calls a function that does
 * - tool: it changes whatever its caller names, so only the core may use it for that
 * - trusted: any code may call it, because it is harmless for a reason that the compiler cannot check
 * - rule: it decides what is changed
 * - writing SQL: it is the text of a statement that writes
 * - guard: it stops the script unless a change is safe
 */
type CoreReason = 'change' | 'tool' | 'trusted' | 'rule' | 'writing SQL' | 'guard';

/** Maps the name of each function of the core to the reason why it is there. */
export type Core = ReadonlyMap<string, CoreReason>;

/** The comments that put a function into the core. A jq rule may be included in the middle of another program. */
const labels: readonly (readonly [RegExp, CoreReason])[] = [
  [/^# Changes for its caller: /mu, 'tool'],
  [/^# Trusted: /mu, 'trusted'],
  [/^ *# Decides: /mu, 'rule'],
  [/^# Writes: /mu, 'writing SQL'],
  [/^(?:require_\w+|guard_\w+|preflight|apply)\(\)/mu, 'guard'],
];

const readLabel = memoize((text) => labels.find(([label]) => label.test(text))?.[1] ?? null);

/**
 * Every check `require_NAME` counts as a guard, except for these. They only turn a later failure into an early and clear
 * one: if such a check passes wrongly, the script stops further on, and nothing is lost.
 */
export const prerequisites: ReadonlySet<string> = new Set(
  [
    // Programs
    'base_tools commands decoder etcd_tools executable_tools gnu_tar minimum_version no_busybox orchestrator_installed',
    'working_openssl',
    // Options
    'known_database known_host no_open_prompt possible_recovery_host valid_address_option valid_new_address',
    'valid_plan_options valid_promote_option valid_repair_options writable_plan_file',
    // Disk, memory and network
    'enough_virtual_memory file free_loopback_ports free_space hairpin_nat open_port overlay_networking quick_name_lookup',
    'responding_file_system room_to_restore space_for_copy usable_machine writable_directory',
    // Certificates
    'address_in_certificate api_cert_for_new_address api_certificates clock_in_cert_validity intact_ca_certificate',
    'no_login_or_tls_error readable_etcd_credentials signed_certificate valid_api_certificates valid_certificates',
    // The Control Plane's service
    'hostname_constraints_met no_service_error own_service_placeable placement_matches_host ports_match_inventory',
    'service_or_stack_file startable_service swarm_token unchanged_host_name',
  ].flatMap((names) => names.split(' ').map((name) => `require_${name}`)),
);

export function findCore(functions: readonly BashFunction[]): Core {
  const core = new Map<string, CoreReason>();
  for (const { name, text } of functions) {
    const reason = readLabel(text);
    if (reason !== null && !prerequisites.has(name)) core.set(name, reason);
  }
  // A tool or a trusted function may lead to a declared change, such as a helper container for psql. That does not put
  // its callers into the core.
  const others = functions.filter(({ name }) => !/tool|trusted/u.test(core.get(name) ?? ''));
  for (const name of findFunctionsWithChanges(others).keys()) core.set(name, 'change');
  return core;
}

/** Parses a script, and derives its core. `ownCode` is the script without the functions from the library. */
export function analyzeScript(script: string) {
  const { main, functions: linked, runtime } = splitScript(script);
  const ownCode = `${main}\n${runtime}`;
  const own = parseFunctions(ownCode);
  const definitions = [...own, ...reparseFunctions(linked)];
  return { ownCode, own, linked, definitions, core: findCore(definitions) };
}
