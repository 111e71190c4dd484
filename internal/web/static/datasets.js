// The named datasets of the cluster, and how a job file refers to them.
import { ask } from './data.js';
import { ago, bytes, h } from './dom.js';

const ref = (d) => `${d.name}@${d.version}`;

// datasets returns a table of all versions, nothing if there are none.
export async function datasets(table) {
  const all = await ask('api/data');
  return all.length ? [h('h2', {}, 'Datasets'), table(['Name', 'Files', 'Size', 'Added', 'By', 'Jobs'],
    all.map((d) => [ref(d), d.files, bytes(d.bytes), ago(d.added_at), d.added_by ?? '–', d.jobs.join(' ') || '–']))] : [];
}

// choice returns a button for each dataset, which calls use with its name.
export async function choice(use) {
  const newest = new Map((await ask('api/data')).map((d) => [d.name, d])); // the last version comes last
  return newest.size ? [h('span', { className: 'dim' }, 'Datasets of the cluster'), ...[...newest.values()].map((d) => h('button', { type: 'button', title: `${d.files} files, ${bytes(d.bytes)}`, onclick: () => use(d.name) }, d.name))] : [];
}

const nameField = /([{,\n]\s*name:\s*)[^,}\n]+/; // within a data section

// dataSection returns the data section of a job file, or '' if it has none.
export const dataSection = (file) => file.match(/^data:.*(?:\n[ \t]+.*)*/m)?.[0] ?? '';

export const namesDataset = (file) => nameField.test(dataSection(file));

// refer returns a job file whose data section names a dataset.
export function refer(file, dataset) {
  const name = /^(?!(true|false|null)$)[a-z][\w.-]*$/i.test(dataset) ? dataset : JSON.stringify(dataset); // YAML reads 2024 as a number
  const section = dataSection(file);
  if (!section) return `${file.replace(/\n*$/, '\n')}data: {name: ${name}}\n`;
  const named = namesDataset(file) ? section.replace(nameField, (_, key) => key + name)
    : section.includes('{') && /^data:\s*\{/.test(section) ? section.replace('{', `{name: ${name}, `)
      : section.replace(/^data:.*\n([ \t]+)/, (line, indent) => `${line.slice(0, -indent.length)}${indent}name: ${name}\n${indent}`);
  return file.replace(section, () => named);
}
