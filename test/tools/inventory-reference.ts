// Generates the inventory reference, templates/manual/inventory.md, from the JSON Schema.

import { inventorySchema } from '../../compiler/inventory/schema.ts';
import { asRecord } from '../../compiler/io/json.ts';

interface Schema {
  readonly description?: string;
  readonly examples?: readonly unknown[];
  readonly default?: unknown;
  readonly const?: string;
  readonly enum?: readonly string[];
  readonly 'x-unit'?: string;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly items?: Schema;
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
}

const formatValue = (value: unknown) => `\`${JSON.stringify(value)}\``;

/** Lists each key once, in schema order, merging the variants of a union. */
function listRows(schema: Schema, prefix = ''): readonly string[] {
  const variants = [schema, ...(schema.anyOf ?? []), ...(schema.oneOf ?? [])].filter(
    ({ properties }) => properties,
  );
  const keys = new Set(variants.flatMap(({ properties = {} }) => Object.keys(properties)));
  return [...keys].flatMap((key) => {
    const owners = variants.filter(({ properties }) => properties?.[key]);
    const fields = owners.flatMap(({ properties }) => properties?.[key] ?? []);
    const [field = {}] = fields;
    const items = field.items?.properties ? field.items : undefined;
    const path = `${prefix}${key}${items ? '[]' : ''}`;
    const children = listRows(items ?? field, `${path}.`);
    const condition =
      owners.length < variants.length ? ` for ${owners[0]?.properties?.scheme?.const}` : '';
    const required = owners[0]?.required?.includes(key)
      ? `required${prefix !== '' && schema.anyOf ? ' in the object form' : condition}`
      : '';
    const fallback = field.default ?? asRecord(schema.default)[key] ?? null;
    const unit = field['x-unit']?.match(/^(seconds|percent)$/u) ? ` ${field['x-unit']}` : '';
    const choices = fields.flatMap((each) => each.enum ?? each.const ?? []);
    const isSelfEvident = fallback !== null || /^(?:notes|because)$/u.test(key);
    const examples = isSelfEvident ? [] : (field.examples ?? []).slice(0, 1);
    const values = choices.length > 0 ? choices : examples;
    const cells = [
      `\`${path}\``,
      typeof fallback === 'object' ? required : formatValue(fallback) + unit,
      children.length > 0 ? '' : values.map(formatValue).join(', '),
      fields
        .map(({ description }) => description)
        .join(' ')
        .replaceAll('<', '&lt;'),
    ];
    return [`| ${cells.join(' | ')} |`, ...children];
  });
}

export function renderInventoryReference(): string {
  const rows = listRows(inventorySchema());
  return `# Inventory reference

An inventory is JSON, with comments and trailing commas allowed. \`plan init\` generates one from a running cluster, and
\`plan init --example\` writes a template. Editors can check it against the JSON Schema from \`plan schema\`;
\`plan validate\` also checks the rules between fields. Keys are optional unless marked as required, so this one is complete:

\`\`\`json
{"cluster": "acme", "orchestrator": "swarm", "hosts": [
  {"id": "host-1", "addresses": ["10.0.0.1"], "mode": "server"},
  {"id": "host-2", "addresses": ["10.0.0.2"], "mode": "server"},
  {"id": "host-3", "addresses": ["10.0.0.3"], "mode": "server"}]}
\`\`\`

| Key | Default | Values or example | Description |
| --- | --- | --- | --- |
${rows.join('\n')}
`;
}
