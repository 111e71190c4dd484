// How the server's prediction is shown. The server decides on classes and labels, and nothing here decides again.
import { datum, h, number } from './dom.js';

const percent = (v) => `${(100 * v).toFixed(1)} %`;

// bars shows the probability of each class, and its threshold if it has one.
function bars(classes, thresholds = []) {
  return h('table', { className: 'plain dense' }, classes.map((c) => {
    const bar = h('i');
    bar.style.setProperty('--part', c.probability);
    const threshold = thresholds.find((t) => t.class === c.class);
    return h('tr', {}, h('td', { className: 'clip' }, c.class), h('td', { className: 'number' }, percent(c.probability)), h('td', { className: 'bar' }, bar),
      thresholds.length ? h('td', { className: 'number dim' }, threshold ? `threshold ${percent(threshold.probability)}` : '') : null);
  }));
}

const table = (rows) => h('div', { className: 'tall' }, h('table', { className: 'plain dense' }, rows.map((row) => h('tr', {}, row.map((cell) => h('td', {}, cell))))));

// forecast shows a row for each step of each series.
export const forecast = (steps) => table(steps.map((p) => [...Object.values(p.series ?? {}), p.time ?? `step ${p.step}`,
  ...Object.entries(p.forecast ?? {}).map(([column, f]) => `${column} ${datum(f.value)}${f.mean === undefined ? '' : `, mean ${datum(f.mean)}`}`)]));

// unusual returns the bar of a column that makes a row unusual.
const unusual = ({ name, fraction, expected }) => ({ probability: fraction,
  class: expected === undefined ? name : `${name}, expected ${typeof expected === 'number' ? datum(expected) : expected}` });

// decision shows the predicted classes above the probabilities. With a threshold, they need not be the most likely ones.
function decision(chosen, candidates, thresholds) {
  const text = chosen.map((c) => `${c.class} (${percent(c.probability)})`).join(', ') || 'no label';
  return h('div', {}, h('p', { className: 'value' }, text), bars(candidates, thresholds));
}

// likeliestLabels returns the predicted labels and the five most likely ones. The thresholds are in the order of the values.
function likeliestLabels({ labels, values }, thresholds) {
  if (!thresholds) return labels;
  const all = thresholds.map((t, i) => ({ class: t.class, probability: values[i] })).sort((a, b) => b.probability - a.probability);
  return all.filter((c, rank) => rank < 5 || labels.some((label) => label.class === c.class));
}

// output shows what one output predicts.
export function output(p, thresholds) {
  if (p.entities?.length === 0) return h('p', { className: 'value' }, 'no entity');
  if (p.words) return bars((p.entities ?? p.words).map((s) => ({ class: `${s.text}: ${s.tag}`, probability: s.probability })));
  if (p.items) return bars(p.items.map((i) => ({ class: i.item, probability: i.score })));
  if (p.columns) return h('div', {}, h('p', { className: 'value' }, `score ${number(p.score)}`), bars(p.columns.map(unusual)));
  if (p.classes) return decision([p], p.classes, thresholds);
  if (p.labels) return decision(p.labels, likeliestLabels(p, thresholds), thresholds);
  const values = p.values ?? [];
  if (p.quantiles) return table(values.map((v, i) => [`quantile ${p.quantiles[i % p.quantiles.length]}`, datum(v)]));
  const more = values.length > 24 ? ` … (${values.length} numbers)` : '';
  return h('p', { className: values.length > 4 ? '' : 'value' }, values.slice(0, 24).map(datum).join(', ') + more);
}
