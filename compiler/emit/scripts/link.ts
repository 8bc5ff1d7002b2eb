// The linker: finds the library functions and constants that a template uses, so that its script needs no library.

import { findReferences, parseFunctions, selectReachableFunctions } from '../../bash/functions.ts';
import type { Plan } from '../../plan/ir.ts';
import { memoize } from '../../text/memoize.ts';
import { type ChangingFunctions, findFunctionsWithChanges } from '../changes/collect.ts';
import type { Constants } from '../changes/scope.ts';
import { formatTableOfContents, parseFunctionsWithHeadings } from '../headings.ts';
import { joinFunctions } from '../parts.ts';
import { render } from '../render.ts';
import type { Templates } from '../templates.ts';
import { declareConstants, getClusterConstants, getHostArrayConstants } from './constants.ts';
import { formatOptions, getOptionSyntax, type Option } from './option.ts';
import { arrangeChapters } from './order.ts';
import { describeGlobalsAndState } from './ownership.ts';
import { buildPlanView } from './view.ts';

interface Dependencies {
  /** The text of the library functions. */
  readonly functions: string;
  /** The table of contents of the library functions, for the script's header. */
  readonly contents: string;
  readonly variables: ReadonlySet<string>;
  readonly changing: ChangingFunctions;
}

const parseLibrary = memoize(parseFunctionsWithHeadings);

/**
 * Separates two libraries of bash functions that are joined into one string, which serves as a cache key. The string is
 * later split at this character, so that each library is parsed only once. Bash source never contains a NUL.
 */
const librarySeparator = '\0';

/**
 * Takes a library's source, and returns a cached function that finds the library functions and variables that a script
 * needs. Most scripts share a cache entry, because the caller has replaced their inventory values with placeholders.
 */
const getDependencyResolver = memoize((librarySource) => {
  const library = librarySource.split(librarySeparator).flatMap(parseLibrary);
  return memoize((source): Dependencies => {
    const own = new Set(parseFunctions(source).map(({ name }) => name));
    const references = findReferences(source);
    const reached = selectReachableFunctions(
      library.map(({ definition }) => definition).filter(({ name }) => !own.has(name)),
      references.words,
    );
    const isReached = new Set(reached);
    const headed = library.filter(({ definition }) => isReached.has(definition));
    const addGlobalsAndStateToHeading = memoize((module) => {
      const functions = headed.flatMap((each) => (each.module === module ? each.definition : []));
      return [module, ...describeGlobalsAndState(functions)].join('\n');
    });
    const linked = headed.map(({ definition: { name, text }, module, file }) => {
      return { name, text, module: addGlobalsAndStateToHeading(module), file };
    });
    const changing = findFunctionsWithChanges(reached);
    const chapters = arrangeChapters(source, linked, reached);
    return {
      functions: joinFunctions(chapters),
      contents: formatTableOfContents(chapters),
      variables: new Set([references, ...reached].flatMap(({ variables }) => [...variables])),
      changing,
    };
  });
});

/**
 * Replaces every string in a template's values with a placeholder. Otherwise, an inventory value that happens to be a
 * function's name would pull that function into the script.
 */
const maskValues: ProxyHandler<object> = {
  get(target, key) {
    const value: unknown = Reflect.get(target, key);
    if (typeof value === 'object' && value !== null) return new Proxy(value, maskValues);
    return typeof value === 'string' && value !== '' ? 'value' : value;
  },
};

/**
 * Returns the library functions and constants that a template needs when it is rendered with `view`. The argument
 * `suffix` is bash that is appended to the script, such as the shared runtime.
 */
export function resolveDependencies(library: string, template: string, view: object, suffix = '') {
  return getDependencyResolver(library)(render(template, new Proxy(view, maskValues)) + suffix);
}

/**
 * Renders a script that runs on any host and does not use the shared runtime, such as recover.sh. The template must
 * contain `{{preamble}}`, `{{constants}}` and `{{functions}}`, and may contain `{{contents}}` and `{{options}}`.
 */
export function renderStandaloneScript(
  plan: Plan,
  templates: Templates,
  template: string,
  options: readonly Option[],
  extra: { readonly view?: object; readonly constants?: Constants; readonly library?: string } = {},
): string {
  const planView = buildPlanView(plan);
  const preamble = render(templates.preamble, planView).trimEnd();
  const sections = {
    preamble,
    options: formatOptions(options),
    constants: '',
    contents: '',
    functions: '',
  };
  const view = { ...planView, ...sections, ...extra.view };
  const library = `${templates.library[plan.cluster.orchestrator]}${librarySeparator}${extra.library ?? ''}`;
  const { functions, contents, variables } = resolveDependencies(library, template, view);
  const constants = {
    ...getClusterConstants(plan),
    ...getHostArrayConstants(plan, plan.cluster.hosts),
    OPTION_SYNTAX: getOptionSyntax(options),
    ...extra.constants,
  };
  return render(template, {
    ...view,
    functions,
    contents,
    constants: declareConstants(constants, variables),
  });
}
