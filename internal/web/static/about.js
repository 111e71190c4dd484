// What a run trains: its network, layer by layer, and what is in its data.
import { count, datum, h, number } from './dom.js';

// about returns the sections for the description of a job, none if there is none.
export function about(a) {
  if (!a) return [];
  return [h('section', {}, h('h2', {}, 'Network ', h('small', {}, `${count(a.parameters)} parameters${a.trained < a.parameters ? `, ${count(a.trained)} trained` : ''}`)), network(a)),
    ...(a.data ? [h('section', {}, h('h2', {}, 'Data ', h('small', {}, a.data.format)), ...data(a.data))] : [])];
}

function network({ input, inputs, layers, parameters }) {
  const shape = (s) => (s ?? []).join(' × ') || '–';
  const bar = (params) => { const i = h('i'); i.style.setProperty('--part', params / parameters); return i; };
  return h('div', { className: 'wide tall' }, h('table', { className: 'plain dense' },
    h('thead', {}, h('tr', {}, ...['Layer', 'Kind', 'Output'].map((t) => h('th', {}, t)), h('th', { className: 'number' }, 'Parameters'), h('th'))),
    h('tbody', {}, ...(inputs ?? [{ name: '', shape: input }]).map((f) => h('tr', {}, h('td', {}, f.name), h('td', {}, 'input'),
      h('td', {}, `${f.variable ? 'up to ' : ''}${shape(f.shape)}`), h('td', { className: 'number' }, '–'), h('td'))),
      ...layers.map((l) => h('tr', {}, h('td', {}, l.name), h('td', {}, l.kind), h('td', {}, shape(l.output)), h('td', { className: 'number' }, l.params ? count(l.params) : '–'),
        h('td', { className: 'bar' }, l.params ? bar(l.params) : null))))));
}

function data(d) {
  const parts = [['training', d.train], ['validation', d.validation], ['test', d.test]].filter(([, p]) => p);
  const left = parts.flatMap(([name, p]) => (p.skipped ?? []).map((s) => `${name}: left out ${count(s.count)}: ${s.reason}`));
  return [
    h('table', { className: 'pairs' }, ...parts.map(([name, p]) => h('tr', {}, h('th', { scope: 'row' }, name), h('td', { className: 'number' }, count(p.records)), h('td', {}, p.file)))),
    ...(d.baselines ?? (d.baseline ? [d.baseline] : [])).map((b) => h('p', { className: 'dim' },
      `Always answering ${b.answer}${b.target ? ` for ${b.target}` : ''} gives ${b.metric} ${number(b.value)}.`)),
    ...[...left, ...(d.warnings ?? []).map(warning)].map((text) => h('p', { className: 'warning' }, text)),
    d.train.classes && classes(parts),
    d.train.columns && columns(d.train.columns),
  ].filter(Boolean);
}

// warning formats a warning about the data as the terminal does. Its message may rely on the field and the file as its subject.
const warning = (w) => [w.field, w.file, w.line && `line ${w.line}`, w.message].filter(Boolean).join(': ');

// classes shows how many records of each class there are, as bars.
function classes(parts) {
  const most = Math.max(...parts[0][1].classes.map((c) => c.count), 1);
  const bar = (n) => { const i = h('i'); i.style.setProperty('--part', n / most); return i; };
  return h('div', { className: 'wide tall' }, h('table', { className: 'plain dense' }, h('thead', {}, h('tr', {}, h('th', {}, 'Class'), ...parts.map(([name]) => h('th', { className: 'number' }, name)), h('th'))),
    h('tbody', {}, ...parts[0][1].classes.map((c, i) => h('tr', {}, h('td', {}, c.name), ...parts.map(([, p]) => h('td', { className: 'number' }, count(p.classes?.[i]?.count ?? 0))), h('td', { className: 'bar' }, bar(c.count)))))));
}

function columns(list) {
  const values = (c) => (c.low === undefined ? (c.words ?? []).slice(0, 4).map((w) => w.name).join(', ') + (c.different > 4 ? `, … (${count(c.different)})` : '')
    : `${datum(c.low)} to ${datum(c.high)}${c.unit ? ` ${c.unit}` : ''}, mean ${datum(c.mean)}`);
  return h('div', { className: 'wide tall' }, h('table', { className: 'plain dense' }, h('thead', {}, h('tr', {}, h('th', {}, 'Column'), h('th', {}, 'Type'), h('th', { className: 'number' }, 'Missing'), h('th', {}, 'Values'))),
    h('tbody', {}, ...list.map((c) => h('tr', {}, h('td', {}, c.name || '–'), h('td', {}, c.role || c.type), h('td', { className: 'number' }, c.missing ? count(c.missing) : '–'), h('td', { className: 'clip' }, values(c) || '–'))))));
}
