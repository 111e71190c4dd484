// Parallel coordinates of a hyperparameter search: one axis for each setting that differs, one for the result,
// and a line for each run. Drag along an axis to keep only the runs that pass there.
import { begun, h, number } from './dom.js';
import { Importance } from './importance.js';
import { measures, metricText, overridden } from './results.js';
import { bulk, extent, logTicks, ticks } from './scale.js';
import { objective, trials } from './trials.js';

const room = { left: 60, right: 60, top: 34, bottom: 16 };
const ramp = ['#5b4ea0', '#3b7dbd', '#2aa198', '#7db84a', '#e0a91e']; // from the lowest result to the highest

// offer fills a select with options, each [value, text], and returns the value that is selected: wanted,
// if it is among them, or else the first.
function offer(select, options, wanted) {
  if (JSON.stringify(options) !== JSON.stringify([...select.options].map((o) => [o.value, o.text]))) select.replaceChildren(...options.map(([value, text]) => h('option', { value }, text)));
  select.selectedIndex = Math.max(0, options.findIndex(([value]) => value === wanted));
  return select.value;
}

// axis describes one axis: at returns where a run passes, 0 (bottom) to 1, and labels what to
// write there. It is null if all runs have the same value. ends chooses the ends of an axis of numbers; runs beyond
// them pass at the end.
function axis(title, rows, value, ends = (numbers) => extent([numbers])) {
  const all = new Set(rows.map(value));
  if (all.size < 2) return null;
  const unset = all.delete(undefined); // a baseline may lack a setting, and then passes below the other runs
  const { place, labels } = positions([...all], ends);
  const lift = (at) => (unset ? 0.12 + 0.88 * at : at);
  return { title, at: (r) => (value(r) === undefined ? 0 : lift(place(value(r)))), labels: [...labels.map(([v, text]) => [lift(place(v)), text]), ...(unset ? [[0, 'not set']] : [])] };
}

// positions returns the function that places these distinct values from 0 to 1, and the values to label, each [value, text].
function positions(distinct, ends) {
  const numbers = distinct.map(Number);
  if (numbers.length < 2 || numbers.some(Number.isNaN)) {
    distinct.sort();
    return { place: (v) => (distinct.length < 2 ? 1 : distinct.indexOf(v) / (distinct.length - 1)), labels: distinct.slice(0, 30).map((v) => [v, v]) };
  }
  const [low, high] = ends(numbers);
  const log = low > 0 && high / low > 50;
  const turn = log ? Math.log : (v) => v;
  const place = (v) => (turn(Math.max(low, Math.min(high, v))) - turn(low)) / (turn(high) - turn(low));
  const marks = numbers.length <= 6 ? numbers.filter((v) => v >= low && v <= high) : log ? logTicks(low, high) : ticks(low, high, 6);
  return { place, labels: marks.map((v) => [v, number(v)]) };
}

export class Parallel {
  importance = new Importance();
  kept = new Map(); // title of an axis -> the part that is kept

  // pick is called with the run that the user clicks on, changed when the user has chosen another search or result.
  // query has the parameters of the URL.
  constructor(pick, changed, query) {
    this.wantedSearch = query.get('search');
    this.wantedResult = query.get('result');
    this.of = h('select', { 'aria-label': 'Search', onchange: () => { this.wantedSearch = this.of.value; this.kept.clear(); changed(); } });
    this.trials = h('section', { className: 'card trials', 'aria-label': 'Trials', hidden: true });
    this.by = h('select', { 'aria-label': 'Result', onchange: () => { this.wantedResult = this.by.value; changed(); } });
    this.note = h('span', { className: 'dim', role: 'status' });
    this.canvas = h('canvas', { role: 'img' });
    this.element = h('section', { className: 'search' }, h('div', { className: 'controls' }, h('label', {}, 'Search', this.of), h('label', {}, 'Result', this.by), this.note,
      h('span', { className: 'hint' }, 'drag along an axis to filter, double-click for all')), h('div', { className: 'card parallel' }, this.canvas), this.trials, this.importance.element);
    this.sizes = new ResizeObserver(() => this.draw());
    this.sizes.observe(this.canvas.parentElement);
    this.listen(pick);
  }

  close() { this.sizes.disconnect(); }

  // parameters returns what the URL needs to restore the view.
  parameters() { return { search: this.wantedSearch ?? this.of.value, result: this.wantedResult }; }

  listen(pick) {
    const c = this.canvas;
    let from = null;
    c.addEventListener('pointerdown', (e) => { from = this.near(e); if (from) { from.y = this.part(e); c.setPointerCapture(e.pointerId); } });
    c.addEventListener('pointermove', (e) => {
      if (from && Math.abs(this.part(e) - from.y) > 0.02) this.kept.set(from.title, [from.y, this.part(e)].sort((a, b) => a - b));
      this.over = from ? null : this.find(e);
      c.style.cursor = this.over ? 'pointer' : this.near(e) ? 'ns-resize' : '';
      this.draw(from !== null);
    });
    c.addEventListener('pointerup', () => { from = null; });
    c.addEventListener('pointerleave', () => { this.over = null; this.draw(false); });
    c.addEventListener('click', () => { if (this.over) pick(this.over); });
    c.addEventListener('dblclick', () => { this.kept.clear(); this.draw(); });
  }

  // set shows these runs: those of one search, by default the newest, or all. unfiltered has the runs that the list's
  // filter hides too, because the importances are those of the whole search.
  set(all, unfiltered) {
    const searches = [...new Set(all.filter((r) => r.trial).sort((a, b) => (begun(a) < begun(b) ? 1 : -1)).map((r) => r.trial.search))];
    const search = offer(this.of, [...searches.map((s) => [s, s]), ['', 'all runs']], this.wantedSearch);
    this.of.parentElement.hidden = !searches.length;
    const runs = search ? all.filter((r) => r.trial?.search === search) : all;
    const results = [...(search ? [objective(runs[0].trial)] : []), ...measures(runs)];
    const name = offer(this.by, results.map((m) => [m.name, m.name === 'objective' ? `${m.title} (objective)` : m.title]), this.wantedResult);
    const result = this.result = results.find((m) => m.name === name) ?? { title: 'result', value: () => undefined };
    const settings = [...new Set([...overridden(runs), ...(search ? [] : ['lr', 'batch_size', 'epochs'])])];
    const rows = runs.filter((r) => Number.isFinite(result.value(r))); // settings of others would only stretch the axes
    const last = axis(result.title, rows, result.value, bulk);
    this.axes = settings.map((s) => axis(s, rows, (r) => r.settings?.[s])).filter(Boolean);
    this.enough = this.axes.length > 0 && last !== null;
    if (last) this.axes.push(last);
    this.lines = rows.map((run) => ({ run, at: this.axes.map((a) => a.at(run)) }));
    this.search = search ? { runs, settings } : null;
    this.importance.show(unfiltered.filter((r) => r.trial?.search === search));
    this.draw();
  }

  // list shows the table of the trials that are kept. It replaces the table only if that differs, which keeps focus and scrolling.
  list() {
    this.trials.hidden = !this.search;
    if (!this.search) return;
    const { runs, settings } = this.search;
    const kept = this.axes.some((a) => this.kept.has(a.title)) ? this.lines.filter((l) => this.keeps(l)).map((l) => l.run) : runs;
    const key = JSON.stringify(kept.map((r) => [r.id, r.state, r.trial, r.overridden]));
    if (key === this.listed) return;
    this.listed = key;
    this.trials.replaceChildren(trials(kept, objective(runs[0].trial), settings));
  }

  x(i) { return room.left + ((this.canvas.clientWidth - room.left - room.right) * i) / Math.max(1, this.axes.length - 1); }
  y(v) { return room.top + (this.canvas.clientHeight - room.top - room.bottom) * (1 - v); }
  part(e) { return Math.min(1, Math.max(0, 1 - (e.offsetY - room.top) / (this.canvas.clientHeight - room.top - room.bottom))); }

  // near returns the axis under the pointer.
  near(e) {
    const i = this.axes.findIndex((_, k) => Math.abs(this.x(k) - e.offsetX) < 9);
    return i < 0 ? null : { title: this.axes[i].title };
  }

  // find returns the run whose line is under the pointer.
  find(e) {
    let [best, far] = [null, 6];
    for (const { run, at } of this.lines.filter((l) => this.keeps(l))) {
      for (let i = 0; i + 1 < at.length; i++) {
        const [a, b] = [this.x(i), this.x(i + 1)];
        if (e.offsetX < a || e.offsetX > b) continue;
        const y = this.y(at[i] + ((at[i + 1] - at[i]) * (e.offsetX - a)) / (b - a));
        if (Math.abs(y - e.offsetY) < far) [best, far] = [run, Math.abs(y - e.offsetY)];
      }
    }
    return best;
  }

  keeps({ at }) {
    return this.axes.every(({ title }, i) => {
      const part = this.kept.get(title);
      return !part || (at[i] >= part[0] && at[i] <= part[1]);
    });
  }

  // draw shows the next frame. Unless others are to be seen, the lines stay as they are: thousands take long.
  draw(lines = true) {
    if (lines) {
      this.drawn = null;
      this.list();
    }
    this.waiting ??= requestAnimationFrame(() => { this.waiting = null; this.paint(); });
  }

  // strokes returns a canvas with all lines.
  strokes(kept, style) {
    const { width, height } = this.canvas;
    const layer = h('canvas', { width, height });
    const pen = layer.getContext('2d');
    pen.scale(window.devicePixelRatio || 1, window.devicePixelRatio || 1);
    for (const l of this.lines) if (!this.keeps(l)) this.line(pen, l.at, style.getPropertyValue('--line'), 1);
    pen.globalAlpha = Math.max(0.15, Math.min(0.85, 60 / kept.length));
    for (const l of kept) this.line(pen, l.at, ramp[Math.round(l.at.at(-1) * (ramp.length - 1))], 1.4);
    return layer;
  }

  paint() {
    const c = this.canvas;
    const dots = window.devicePixelRatio || 1;
    if (!c.clientWidth || !this.axes) return;
    [c.width, c.height] = [c.clientWidth * dots, c.clientHeight * dots];
    const pen = c.getContext('2d');
    pen.scale(dots, dots);
    const style = getComputedStyle(c);
    const kept = this.lines.filter((l) => this.keeps(l));
    this.note.textContent = !this.enough ? 'Runs with different settings appear here, as `lockstep tune` makes them.' : this.over ? `${this.over.id}: ${this.result.title} ${metricText(this.result.value(this.over))}` : `${kept.length} ${kept.length === 1 ? 'run' : 'runs'}`;
    c.setAttribute('aria-label', `Settings and ${this.result.title} of ${kept.length} runs`);
    if (!this.enough) return;
    this.drawn ??= this.strokes(kept.sort((a, b) => a.at.at(-1) - b.at.at(-1)), style);
    pen.drawImage(this.drawn, 0, 0, c.clientWidth, c.clientHeight);
    for (const l of kept) if (l.run.trial?.best) this.line(pen, l.at, style.getPropertyValue('--accent'), 3.5);
    const over = kept.find((l) => l.run === this.over);
    if (over) this.line(pen, over.at, style.getPropertyValue('--text'), 2.5);
    this.axes.forEach((a, i) => this.scale(pen, a, this.x(i), style));
  }

  line(pen, at, color, width) {
    pen.strokeStyle = color;
    pen.lineWidth = width;
    pen.beginPath();
    at.forEach((v, i) => pen.lineTo(this.x(i), this.y(v)));
    pen.stroke();
  }

  scale(pen, { title, labels }, x, style) {
    pen.font = `11px ${style.fontFamily}`;
    pen.strokeStyle = style.getPropertyValue('--dim');
    pen.fillStyle = style.getPropertyValue('--text');
    pen.lineWidth = 1;
    pen.beginPath();
    pen.moveTo(x, this.y(0));
    pen.lineTo(x, this.y(1));
    pen.stroke();
    pen.textAlign = 'right';
    pen.textBaseline = 'middle';
    for (const [at, text] of labels) {
      pen.strokeStyle = style.getPropertyValue('--card'); // a border, to be read on top of lines
      pen.lineWidth = 3;
      pen.strokeText(text.slice(0, 14), x - 6, this.y(at));
      pen.fillText(text.slice(0, 14), x - 6, this.y(at));
    }
    const part = this.kept.get(title);
    if (part) {
      pen.fillStyle = style.getPropertyValue('--accent');
      pen.globalAlpha = 0.35;
      pen.fillRect(x - 5, this.y(part[1]), 10, this.y(part[0]) - this.y(part[1]));
      pen.globalAlpha = 1;
    }
    pen.fillStyle = style.getPropertyValue('--text');
    pen.textAlign = 'center';

    // A title that is too wide takes two lines, because its last word tells it from its neighbors.
    const fits = (text) => pen.measureText(text).width <= Math.min(this.x(1) - this.x(0), 2 * room.left) - 6;
    for (let [i, text] of (fits(title) ? [title] : title.split(/[. ](?=[^. ]*$)/)).reverse().entries()) {
      while (text.length > 4 && !fits(text)) text = `${text.slice(0, -2)}…`;
      pen.fillText(text, x, 19 - 12 * i);
    }
  }
}
