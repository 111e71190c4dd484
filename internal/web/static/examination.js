// How a trained model behaves: which classes it confuses, what it gets most wrong, and samples of
// what it generates.
import { count, datum, h, number, short } from './dom.js';
import { extent, ticks } from './scale.js';

const percent = (v) => `${(100 * v).toFixed(v === 1 || (v > 0.0995 && v < 0.995) ? 0 : 1)} %`;
const image = (png, text) => h('img', { src: `data:image/png;base64,${png}`, alt: text, title: text });

// examination returns the sections for an examination as the server has it, null if there is none.
export function examination(found) {
  if (!found) return [];
  return [
    ...[found, ...(found.others ?? [])].flatMap((target) => predictions({ ...target, data: found.data, of: found.of })),
    found.answers && answers(found.answers),
    found.private && h('section', {}, h('h2', {}, 'Records'), h('p', {}, 'Only the owner of this job and administrators see its data, its log and the evaluation of its model.')),
    found.texts && h('section', {}, h('h2', {}, 'Samples'), ...found.texts.map((text) => h('pre', { className: 'sample', tabIndex: 0 }, text))),
    found.pictures && h('section', {}, h('h2', {}, 'Samples'), h('div', { className: 'pictures' }, ...found.pictures.map((p, i) => image(p, `Sample ${i + 1}`)))),
    found.remade && h('section', {}, h('h2', {}, 'Images and their reconstructions'),
      h('div', { className: 'pictures pairs-of' }, ...found.remade.map((r) => h('span', {}, image(r.seen, 'original'), image(r.made, 'reconstruction'))))),
  ].filter(Boolean);
}

// predictions returns the sections that compare the predictions for one target with the truth.
function predictions(found) {
  const records = `${count(found.records)}${found.records < found.of ? ` of ${count(found.of)}` : ''} ${found.data} records`;
  const title = (text, detail) => h('h2', {}, `${text}${found.output ? ` for ${found.output}` : ''} `, h('small', {}, detail));
  const predicted = !found.quantile ? 'predicted' : found.quantile === 0.5 ? 'predicted median' : `predicted quantile ${found.quantile}`;
  const list = h('section', { className: 'worst' });

  // show lists the worst predictions or, if a cell of the confusion matrix is given, its examples.
  const show = (cell) => list.replaceChildren(
    cell ? title(cell.title, `${cell.cases.length} of ${count(cell.records)} ${found.data} records`) : title('Worst predictions', `of ${records}`),
    h('div', { className: 'cases' }, (cell?.cases ?? found.worst ?? []).map((c) => example(c, predicted))));
  show();

  const points = found.points ?? [];
  const sample = points.length < found.records ? `a sample of ${count(points.length)}, with the worst, from ` : '';
  return [
    found.confusion && h('section', { className: 'confusion' }, title('Confusion matrix', records),
      confusion(found, (cell) => { show(cell); list.scrollIntoView({ block: 'nearest' }); })),
    points.length > 1 && h('section', {}, title('Predicted against actual', sample + records), scatter(points, predicted)),
    found.worst && list,
  ];
}

// answers shows the scores of a language model's answers before and after training, and some that changed.
function answers({ answers: scored, sampled, records, scores, changed = [] }) {
  const value = (s, v) => (s.of ? `${number(v)} of ${number(s.of)}` : v.toFixed(1));
  const row = (s) => h('tr', {}, h('th', { scope: 'row' }, s.name), h('td', {}, value(s, s.start)), h('td', {}, value(s, s.model)));
  const sample = sampled < records ? `, of a random sample of ${number(sampled)} of the ${number(records)} records` : '';
  const texts = (c) => ['prompt', 'expected', 'start', 'model'].flatMap((name) => [h('dt', {}, name), h('dd', {}, c[name])]);
  return h('section', { className: 'answers' }, h('h2', {}, 'Generated answers ', h('small', {}, `${number(scored)} held-out answers${sample}`)),
    h('table', {}, h('thead', {}, h('tr', {}, ...['score', 'start', 'model'].map((name) => h('th', { scope: 'col' }, name)))), h('tbody', {}, ...scores.map(row))),
    ...changed.map((c) => h('dl', { className: 'sample' }, ...texts(c))));
}

// confusion shows the matrix: a row for each class, a column for each prediction. A click on a cell passes its
// examples to show. Runs of release 0.11 and older have kept only their worst predictions.
function confusion({ classes, confusion: rows, worst = [], examples = worst }, show) {
  const examplesOf = new Map();
  for (const c of examples) {
    const key = JSON.stringify([c.target, c.predicted]);
    examplesOf.set(key, [...(examplesOf.get(key) ?? []), c]);
  }

  const wide = classes.length > 20;
  let chosen = null;
  const cell = (i, j, sum) => {
    const records = rows[i][j];
    const title = `${classes[i]} predicted as ${classes[j]}`;
    const cases = examplesOf.get(JSON.stringify([classes[i], classes[j]]));
    const choose = (e) => {
      const again = chosen === e.currentTarget;
      chosen?.removeAttribute('aria-pressed');
      chosen = again ? null : e.currentTarget;
      chosen?.setAttribute('aria-pressed', 'true');
      show(again ? undefined : { title, cases, records });
    };
    const content = wide || !records ? '' : String(records);
    const td = h('td', { className: i === j ? 'right' : 'wrong', title: `${title}: ${records}` },
      cases ? h('button', { type: 'button', 'aria-label': `${title}: ${records}. Show them`, onclick: choose }, content) : content);
    td.style.setProperty('--part', sum ? Math.sqrt(records / sum) : 0);
    return td;
  };

  // The recall stands beside the name of its class, where it is visible however wide the matrix is.
  return h('div', { className: `wide ${wide ? 'many' : ''}` }, h('table', { className: 'matrix' },
    h('thead', {}, h('tr', {}, h('th', {}, 'actual ↓ predicted →'), h('th', { scope: 'col' }, 'recall'), ...classes.map((c) => h('th', { scope: 'col', title: c }, h('span', {}, c))))),
    h('tbody', {}, ...rows.map((row, i) => {
      const sum = row.reduce((a, b) => a + b, 0);
      return h('tr', {}, h('th', { scope: 'row', title: classes[i] }, classes[i]), h('td', { className: 'recall' }, sum ? percent(row[i] / sum) : '–'), ...row.map((_, j) => cell(i, j, sum)));
    }))));
}

// example shows a record with its target and its prediction. The second argument labels the prediction.
function example(c, predicted) {
  const place = c.file || (c.line ? `line ${c.line}` : `record ${c.record}`);
  const sure = c.probability === undefined ? null : h('span', { className: 'dim', title: `The model gives ${c.target} this probability.` }, percent(c.probability));
  return h('figure', { className: c.picture ? 'case' : 'case row' }, c.picture ? image(c.picture, `${place}: ${c.target}`) : null,
    h('figcaption', {}, h('span', {}, sure ? 'is ' : 'actual ', h('b', { className: 'target' }, c.target || 'no label')), sure,
      h('span', {}, `${predicted} `, h('b', {}, c.predicted || 'no label')), h('small', { title: place }, place)),
    c.fields ? fields(c.fields) : null);
}

// fields shows a row of a table. A single text needs no column name, but a single number does.
function fields(list) {
  if (list.length === 1 && Number.isNaN(Number(list[0].value))) return h('p', {}, list[0].value);
  return h('dl', {}, ...list.map((f) => h('div', {}, h('dt', {}, f.name), h('dd', {}, f.value || '–'))));
}

// scatter draws a point for each record. On the line the prediction is right.
function scatter(points, predicted) {
  const [size, left, low] = [340, 62, 40];
  const tick = (v) => (Math.abs(v) < 1e4 ? datum(v) : short(v));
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
      svg('text', { x: x(v), y: size + 16, 'text-anchor': 'middle' }, tick(v)), svg('text', { x: left - 6, y: y(v) + 4, 'text-anchor': 'end' }, tick(v)));
  }
  plot.append(svg('text', { class: 'axis', x: left + size / 2, y: size + 34, 'text-anchor': 'middle' }, 'actual'),
    svg('text', { class: 'axis', transform: `translate(12 ${size / 2}) rotate(-90)`, 'text-anchor': 'middle' }, predicted));
  plot.append(svg('path', { class: 'right', d: `M${x(from)} ${y(from)}L${x(to)} ${y(to)}` }), svg('path', { class: 'dots', d: points.map(([a, p]) => `M${x(a).toFixed(1)} ${y(p).toFixed(1)}h0`).join('') }));
  return plot;
}
