// How a trained model behaves: which classes it confuses, what it gets most wrong, and samples of
// what it generates.
import { h, number, short } from './dom.js';
import { extent, ticks } from './scale.js';

const percent = (v) => `${(100 * v).toFixed(v === 1 || (v > 0.0995 && v < 0.995) ? 0 : 1)} %`;
const image = (png, text) => h('img', { src: `data:image/png;base64,${png}`, alt: text, title: text });

// examination returns the sections for an examination as the server has it, null if there is none.
export function examination(found) {
  if (!found) return [];
  const of = found.records < found.of ? `${number(found.records)} of ${number(found.of)}` : number(found.records);
  const records = `${found.data} records${found.output ? `, output ${found.output}` : ''}`;
  const cases = h('div', { className: 'cases' });
  const show = (pair) => cases.replaceChildren(...worst(found, pair));
  show();
  return [
    found.confusion && h('section', { className: 'confusion' }, h('h2', {}, 'Confusion matrix ', h('small', {}, `${of} ${records}`)), confusion(found, show)),
    found.answers && answers(found.answers),
    found.private && h('section', {}, h('h2', {}, 'Records'), h('p', {}, 'Only the owner of this job and administrators see its data, its log and the evaluation of its model.')),
    found.points?.length > 1 && h('section', {}, h('h2', {}, 'Predicted against actual ', h('small', {}, `${number(found.points.length)} ${records}`)), scatter(found.points)),
    found.worst && h('section', { className: 'worst' }, h('h2', {}, 'Worst predictions ', h('small', {}, `of ${of} ${records}`)), cases),
    found.texts && h('section', {}, h('h2', {}, 'Samples'), ...found.texts.map((text) => h('pre', { className: 'sample', tabIndex: 0 }, text))),
    found.pictures && h('section', {}, h('h2', {}, 'Samples'), h('div', { className: 'pictures' }, ...found.pictures.map((p, i) => image(p, `Sample ${i + 1}`)))),
    found.remade && h('section', {}, h('h2', {}, 'Images and their reconstructions'),
      h('div', { className: 'pictures pairs-of' }, ...found.remade.map((r) => h('span', {}, image(r.seen, 'original'), image(r.made, 'reconstruction'))))),
  ].filter(Boolean);
}

// answers shows the scores of a language model's answers before and after training, and some that changed.
function answers({ answers: count, sampled, records, scores, changed = [] }) {
  const value = (s, v) => (s.of ? `${number(v)} of ${number(s.of)}` : v.toFixed(1));
  const row = (s) => h('tr', {}, h('th', { scope: 'row' }, s.name), h('td', {}, value(s, s.start)), h('td', {}, value(s, s.model)));
  const sample = sampled < records ? `, of a random sample of ${number(sampled)} of the ${number(records)} records` : '';
  const texts = (c) => ['prompt', 'expected', 'start', 'model'].flatMap((name) => [h('dt', {}, name), h('dd', {}, c[name])]);
  return h('section', { className: 'answers' }, h('h2', {}, 'Generated answers ', h('small', {}, `${number(count)} held-out answers${sample}`)),
    h('table', {}, h('thead', {}, h('tr', {}, ...['score', 'start', 'model'].map((name) => h('th', { scope: 'col' }, name)))), h('tbody', {}, ...scores.map(row))),
    ...changed.map((c) => h('dl', { className: 'sample' }, ...texts(c))));
}

// confusion shows the matrix: a row for each class, a column for each prediction. Cells whose
// records are among the worst predictions show those.
function confusion({ classes, confusion: rows, worst: cases = [] }, show) {
  const known = new Set(cases.map((c) => JSON.stringify([c.target, c.predicted])));
  const wide = classes.length > 20;
  let chosen = null;
  const cell = (row, i, j, sum) => {
    const count = row[j];
    const pair = [classes[i], classes[j]];
    const text = `${classes[i]} predicted as ${classes[j]}: ${count}`;
    const choose = (e) => {
      const again = chosen === e.currentTarget;
      chosen?.removeAttribute('aria-pressed');
      chosen = again ? null : e.currentTarget;
      chosen?.setAttribute('aria-pressed', 'true');
      show(again ? undefined : pair);
    };
    const content = wide || !count ? '' : String(count);
    const td = h('td', { className: i === j ? 'right' : 'wrong', title: text }, i !== j && known.has(JSON.stringify(pair)) ? h('button', { type: 'button', 'aria-label': `${text}. Show them`, onclick: choose }, content) : content);
    td.style.setProperty('--part', sum ? Math.sqrt(count / sum) : 0);
    return td;
  };
  return h('div', { className: `wide ${wide ? 'many' : ''}` }, h('table', { className: 'matrix' },
    h('thead', {}, h('tr', {}, h('th', {}, 'actual ↓ predicted →'), ...classes.map((c) => h('th', { scope: 'col', title: c }, h('span', {}, c))), h('th', { scope: 'col' }, 'recall'))),
    h('tbody', {}, ...rows.map((row, i) => {
      const sum = row.reduce((a, b) => a + b, 0);
      return h('tr', {}, h('th', { scope: 'row', title: classes[i] }, classes[i]), ...row.map((_, j) => cell(row, i, j, sum)), h('td', { className: 'recall' }, sum ? percent(row[i] / sum) : '–'));
    }))));
}

// worst lists the worst predictions with their records, or only those of a pair of classes.
function worst({ worst: cases, classes }, pair) {
  const shown = pair ? cases.filter((c) => c.target === pair[0] && c.predicted === pair[1]) : cases;
  return (shown ?? []).map((c) => {
    const place = c.file || (c.line ? `line ${c.line}` : `record ${c.record}`);
    const sure = c.probability === undefined ? null : h('span', { className: 'dim', title: `The model gives ${c.target} this probability.` }, percent(c.probability));
    return h('figure', { className: c.picture ? 'case' : 'case row' }, c.picture ? image(c.picture, `${place}: ${c.target}`) : null,
      h('figcaption', {}, h('span', {}, classes || sure ? 'is ' : 'actual ', h('b', { className: 'target' }, c.target)), sure, h('span', {}, 'predicted ', h('b', {}, c.predicted)), h('small', { title: place }, place)),
      c.fields ? fields(c.fields) : null);
  });
}

// fields shows a row of a table; that of a single column is a text.
function fields(list) {
  if (list.length === 1) return h('p', {}, list[0].value);
  return h('dl', {}, ...list.map((f) => h('div', {}, h('dt', {}, f.name), h('dd', {}, f.value || '–'))));
}

// scatter draws a point for each record. On the line the prediction is right.
function scatter(points) {
  const [size, left, low] = [340, 46, 22];
  const [from, to] = extent(points) ?? [0, 1];
  const at = (v) => ((v - from) / (to - from || 1)) * (size - 10);
  const [x, y] = [(v) => left + at(v), (v) => size - at(v)];
  const svg = (tag, props, text) => {
    const e = document.createElementNS('http://www.w3.org/2000/svg', tag);
    for (const [name, value] of Object.entries(props)) e.setAttribute(name, value);
    if (text !== undefined) e.textContent = text;
    return e;
  };
  const plot = svg('svg', { viewBox: `0 0 ${left + size} ${size + low}`, class: 'scatter', role: 'img', 'aria-label': 'Predicted against actual values' });
  for (const v of ticks(from, to, 5)) {
    plot.append(svg('path', { class: 'grid', d: `M${x(v)} ${size}V10M${left} ${y(v)}H${left + size - 10}` }),
      svg('text', { x: x(v), y: size + 16, 'text-anchor': 'middle' }, short(v)), svg('text', { x: left - 6, y: y(v) + 4, 'text-anchor': 'end' }, short(v)));
  }
  plot.append(svg('path', { class: 'right', d: `M${x(from)} ${y(from)}L${x(to)} ${y(to)}` }), svg('path', { class: 'dots', d: points.map(([a, p]) => `M${x(a).toFixed(1)} ${y(p).toFixed(1)}h0`).join('') }));
  return plot;
}
