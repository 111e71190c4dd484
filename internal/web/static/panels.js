// Panels: one chart for each thing that was measured, with the controls that they share.
import { h, took, words } from './dom.js';
import { Chart, Group } from './chart.js';
import { extent } from './scale.js';
import { parameters, remember } from './url.js';

// order puts the loss first, then metrics, and what belongs to the machine last.
const order = (name) => ['loss', '', 'learning_rate', 'gradient_norm', 'records_per_second'].indexOf(name) + 1 || 2;

// axes are what curves can be drawn over, each with the name of its unit.
const axes = { steps: 'step', epochs: 'epoch', time: 'second' };

// unit returns the unit for the time that the longest of some runs took: its name, and its seconds.
function unit(shown) {
  const longest = Math.max(0, ...shown.map(({ run }) => took(run.summary) || 0));
  return longest < 180 ? ['second', 1] : longest < 3 * 3600 ? ['minute', 60] : ['hour', 3600];
}

// clock returns the function from steps to the time since the run began, in a unit of this many
// seconds. Only the ends of epochs have a time, so it is even in between.
function clock({ run, summary, steps }, second) {
  const known = [[0, 0]];
  let last = -1;
  for (const e of run.job.history ?? []) {
    known.push([e.global_step, known.at(-1)[1] + ((e.epoch - last) * e.seconds) / second]); // a long run has only some of its epochs
    last = e.epoch;
  }
  const [step, time] = known.at(-1);
  if (steps.at(-1) > step) known.push([steps.at(-1), Math.max(time, took(summary) / second || 0)]);
  let i = 1; // steps ascend, but each curve begins anew
  return (at) => {
    if (at < known[i - 1]?.[0]) i = 1;
    while (i < known.length - 1 && known[i][0] < at) i++;
    const [a, b] = [known[i - 1], known[i] ?? [1, 0]];
    return a[1] + ((b[1] - a[1]) * (at - a[0])) / (b[0] - a[0] || 1);
  };
}

// xOf returns the function from a run's steps to the x axis.
function xOf(run, over, second) {
  const each = run.summary.steps_per_epoch || 1;
  return over === 'time' ? clock(run, second) : (step) => (over === 'epochs' ? step / each : step);
}

// moments lists where on the x axis a run lost a worker, with the text of the event.
function moments(run, over, second) {
  const x = xOf(run, over, second);
  return (run.run.events ?? []).filter((e) => e.step !== undefined).map((e) => ({ x: x(e.step), text: e.message }));
}

// measured lists the curves of a run by the name of the chart that they belong to.
function measured(run, over, second) {
  const x = xOf(run, over, second);
  const out = new Map();
  const add = (name, kind, xs, ys) => out.set(name, [...(out.get(name) ?? []), { kind, x: xs, y: ys, marks: kind !== 'training', exact: kind !== 'training' || name === 'learning_rate' }]);
  const steps = run.steps.map(x);
  for (const [name, values] of Object.entries(run.values)) {
    const there = ['gradient_norm', 'records_per_second'].includes(name) ? (_, i) => values[i] !== null : () => true; // these are measured in some steps
    if (values.some(there)) add(name, 'training', steps.filter(there), values.filter(there));
  }
  for (const kind of ['validation', 'test']) {
    const rows = (run.run.job.history ?? []).filter((e) => e[`${kind}_loss`] !== undefined);
    if (!rows.length) continue;
    const at = rows.map((e) => x(e.global_step));
    add('loss', kind, at, rows.map((e) => e[`${kind}_loss`]));
    for (const name of Object.keys(rows[0][`${kind}_metrics`] ?? {})) add(name, kind, at, rows.map((e) => e[`${kind}_metrics`][name]));
  }
  return out;
}

// heldOut returns the one of a run's curves in a chart that compares best with those of other runs.
const heldOut = (curves) => ['validation', 'test', 'training'].flatMap((kind) => curves.filter((c) => c.kind === kind)).slice(0, 1);

// diverged says for each run, given its measured curves, whether its loss was ever more than three times the
// highest loss of a typical run. That is usually the first one, which runs of the same job share.
function diverged(runs) {
  const peaks = runs.map((curves) => Math.max(...(extent((curves.get('loss') ?? []).map((c) => c.y)) ?? [0]).map(Math.abs)));
  const known = peaks.filter(Boolean).sort((a, b) => a - b);
  return peaks.map((peak) => peak > 3 * known[(known.length - 1) >> 1]);
}

// distinct leaves out the words with which all labels begin, if they are long.
function distinct(labels) {
  if (labels.every((l) => l.length <= 16)) return labels;
  let same = 0;
  while (labels.length > 1 && labels.every((l) => l[same] !== undefined && l[same] === labels[0][same])) same++;
  const cut = labels[0]?.lastIndexOf('-', same - 1) + 1;
  return same ? labels.map((l) => l.slice(cut)) : labels;
}

// kinds colors the curves of a single run.
const kinds = { training: 'var(--c0)', validation: 'var(--c3)', test: 'var(--c1)' };

export class Panels {
  charts = new Map();
  shown = [];

  // changed is called when the user has changed anything that parameters returns. Without it, the panels keep
  // the URL up to date themselves.
  constructor(changed) {
    // The options in the URL win over those that the user chose last, on whichever page.
    const query = parameters();
    this.options = JSON.parse(localStorage.getItem('charts') ?? '{}');
    for (const name of ['smoothing', 'log', 'over']) if (query.has(name)) this.options[name] = query.get(name);
    localStorage.setItem('charts', JSON.stringify(this.options));

    this.changed = changed ?? (() => remember(this.parameters()));
    this.training = h('input', { type: 'checkbox', id: 'training curves', checked: query.has('training'), onchange: this.changed });
    this.group = new Group();
    this.group.smoothing = this.options.smoothing >= 0 && this.options.smoothing < 1 ? Number(this.options.smoothing) : 0.6;
    this.group.log = String(this.options.log) === 'true';
    this.over = Object.hasOwn(axes, this.options.over) ? this.options.over : 'steps';
    const range = query.getAll('zoom').map(Number);
    if (range.every(Number.isFinite) && range[0] < range[1]) this.group.range = range;

    this.grid = h('div', { className: 'charts' });
    this.legend = h('div', { className: 'legend', 'aria-label': 'Legend' });
    this.whole = h('button', { type: 'button', hidden: !this.group.range, onclick: () => this.group.change({ range: null }) }, 'Show all steps');
    this.group.zoomed = (yes) => { this.whole.hidden = !yes; this.changed(); };
    this.element = h('section', { className: 'panels', 'aria-label': 'Curves' }, this.bar = this.controls(), this.grid);
    if (!changed) this.changed();
  }

  controls() {
    const slider = h('input', { type: 'range', min: 0, max: 0.99, step: 0.01, value: this.group.smoothing,
      oninput: () => this.group.change({ smoothing: Number(slider.value) }), onchange: () => this.keep({ smoothing: slider.value }) });
    const log = h('input', { type: 'checkbox', checked: this.group.log, onchange: () => { this.group.change({ log: log.checked }); this.keep({ log: log.checked }); } });
    const axis = this.axis = h('select', { onchange: () => { this.over = axis.value; this.group.change({ range: null }); this.keep({ over: axis.value }); this.show(this.shown); } },
      ...Object.keys(axes).map((name) => h('option', { value: name, selected: name === this.over }, name)));
    return h('div', { className: 'controls' }, h('label', {}, 'Smoothing', slider), h('label', {}, log, 'Log scale'), h('label', {}, this.training, 'Training curves'), h('label', {}, 'X axis', axis),
      this.whole, this.legend, h('span', { className: 'hint' }, 'drag to zoom, double-click for all'));
  }

  // keep stores options that the user has chosen, for the URL and for the next page.
  keep(options) {
    localStorage.setItem('charts', JSON.stringify(Object.assign(this.options, options)));
    this.changed();
  }

  // parameters returns what the URL needs to restore the charts.
  parameters() {
    return { training: this.training.checked ? 1 : undefined, ...this.options, zoom: this.group.range?.map((v) => Number(v.toPrecision(8))) };
  }

  // show draws runs, each { run, color, label }. Several are compared on held-out data alone, unless the user
  // asks for the training curves, whose noise would hide the differences.
  show(shown) {
    this.shown = shown;
    this.training.parentElement.hidden = shown.length < 2;
    const every = shown.length < 2 || this.training.checked;
    const all = new Map();
    const labels = distinct(shown.map((s) => s.label));
    const drawn = new Set(); // kinds of curves
    const [time, second] = unit(shown);
    const runs = shown.map(({ run }) => measured(run, this.over, second));
    const outliers = diverged(runs);
    for (const [i, { color }] of shown.entries()) {
      const label = labels[i];
      for (const [name, curves] of runs[i]) {
        const outlier = outliers[i] && !['learning_rate', 'records_per_second'].includes(name);
        for (const c of curves) drawn.add(c.kind);
        const named = (every ? curves : heldOut(curves)).map((c) => ({ ...c, outlier, color: resolve(shown.length > 1 ? color : kinds[c.kind], this.element), label: shown.length > 1 ? `${label} ${c.kind}` : c.kind }));
        all.set(name, [...(all.get(name) ?? []), ...named]);
      }
    }
    const colors = shown.length > 1 ? shown.map((s, i) => [outliers[i] ? `${labels[i]} (off the scale)` : labels[i], s.color]) : Object.entries(kinds).filter(([kind]) => drawn.has(kind));
    this.legend.replaceChildren(...colors.map(([text, color]) => h('span', { className: 'dot', color }, text)));
    this.axis.lastChild.textContent = this.over === 'time' ? `time, ${time}s` : 'time';
    this.legend.classList.toggle('many', colors.length > 4);
    for (const [name, chart] of this.charts) {
      if (all.has(name)) continue;
      chart.close();
      this.charts.delete(name);
    }
    const names = [...all.keys()].sort((a, b) => order(a) - order(b) || a.localeCompare(b));
    this.bar.hidden = !names.length;
    const marked = shown.length === 1 ? moments(shown[0].run, this.over, second) : [];
    if (marked.length) this.legend.append(h('span', { className: 'dim' }, '┆ a worker left'));
    for (const name of names) {
      if (!this.charts.has(name)) this.charts.set(name, new Chart(words(name), this.group));
      const chart = this.charts.get(name);
      chart.unit = this.over === 'time' ? time : axes[this.over];
      chart.moments = marked;
      chart.set(all.get(name));
    }
    const elements = names.map((name) => this.charts.get(name).element);
    if (elements.some((e, i) => this.grid.children[i] !== e) || this.grid.children.length !== elements.length) this.grid.replaceChildren(...elements);
  }

  redraw() { this.show(this.shown); }

  close() { for (const c of this.charts.values()) c.close(); }
}

// resolve returns the value of a color that is a variable of the style sheet.
function resolve(color, element) {
  const name = color.match(/^var\((.+)\)$/)?.[1];
  return name ? getComputedStyle(element.isConnected ? element : document.body).getPropertyValue(name).trim() : color;
}
