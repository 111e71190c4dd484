// A table of runs. Only the rows that are in view have elements, so ten thousand runs are no
// more work than thirty.
import { colors } from './chosen.js';
import { ago, begun, duration, ended, h, number, progress, took } from './dom.js';
import { measures, metricText, trialName, trialText } from './results.js';
import { ranked } from './trials.js';

const rowHeight = 30;

// columns returns what the table can show of these runs: each { name, title, value, text }.
// value sorts, text is shown.
export function columns(all) {
  const settings = new Set();
  for (const r of all) for (const name in r.settings) settings.add(name);
  const plain = (v) => (v === undefined || v === '' || Number.isNaN(Number(v)) ? v : Number(v));
  const numeric = (name) => all.every((r) => typeof plain(r.settings?.[name] ?? 0) === 'number');
  return [
    { name: 'id', title: 'Run', value: (r) => r.id, wide: true },
    { name: 'state', title: 'State', value: (r) => r.state, text: (r) => state(r) },
    ...(all.some((r) => r.owner) ? [{ name: 'owner', title: 'Owner', value: (r) => r.owner }] : []),
    ...(all.some((r) => r.trial) ? [{ name: 'trial', title: 'Trial', value: (r) => r.trial?.number, text: (r) => (r.trial ? trialText(r.trial) : '–') }] : []),
    ...measures(all).map((m) => ({ ...m, text: (r) => metricText(m.value(r)), number: true })),
    ...[...settings].sort().map((name) => ({ name: `set ${name}`, title: short(name), hint: name, value: (r) => plain(r.settings?.[name]), number: numeric(name) })),
    { name: 'epoch', title: 'Epochs', value: (r) => r.epoch, text: (r) => `${r.epoch}/${r.epochs}`, number: true },
    { name: 'time', title: 'Time', value: took, text: (r) => duration(took(r)), number: true },
    { name: 'begun', title: 'Submitted', value: begun, text: (r) => ago(begun(r)), number: true },
  ];
}

// ownResult returns one column for the result of each run: for a trial what its search ranks by, and otherwise the
// first of these columns that it has. If those differ between the runs, each cell names its own.
function ownResult(rows, results) {
  const own = (r) => (r.trial ? results.find((c) => c.split === r.trial.split && c.metric === r.trial.metric) : results.find((c) => c.value(r) !== undefined));
  const all = new Set(rows.map(own).filter(Boolean));
  const [first] = all;
  if (all.size < 2) return first;
  const named = (c, r) => (c?.value(r) === undefined ? '–' : [h('small', { className: 'dim' }, c.title), ' ', c.text(r)]);
  return { ...first, title: 'Result', hint: `Sort by ${first.title}`, text: (r) => named(own(r), r) };
}

// short leaves out the sections of a field's path, which the title of the column then has.
const short = (path) => path.split('.').slice(-2).join('.');

export function state(r) {
  const text = ended(r) || r.state !== 'running' ? r.state : `running ${Math.floor(100 * progress(r))} %`;
  return h('span', { className: `state ${r.state}`, title: r.reason || r.state }, text);
}

const text = (r) => `${r.id} ${r.name} ${r.state} ${r.owner ?? ''} ${r.trial ? `${r.trial.search} ${trialText(r.trial)}` : ''} ${Object.entries(r.settings ?? {}).map((s) => s.join('=')).join(' ')}`.toLowerCase();

// condition returns the test for one word of the filter: a comparison with the value of a column, such as
// test.accuracy>0.9, or a text that a run has somewhere. Without its split, accuracy means the first such
// column that the run has.
function condition(word, all) {
  const [, name, sign, limit] = word.match(/^([^<>]+)([<>]=?)([-+.\de]+)$/) ?? [];
  const exact = all.find((c) => c.name.toLowerCase() === name || c.title === name);
  const named = exact ? [exact] : all.filter((c) => c.name.toLowerCase().endsWith(`.${name}`));
  if (!named.length) return (r) => text(r).includes(word);
  return (r) => {
    const v = named.map((c) => c.value(r)).find((found) => found !== undefined);
    if (typeof v !== 'number' || Number.isNaN(v)) return false;
    return (sign[0] === '<' ? v < limit : v > limit) || (sign.length > 1 && v === Number(limit));
  };
}

let names; // orders texts as people do: digits-9 before digits-10

function compare(a, b) {
  if (a === undefined || a === null || Number.isNaN(a)) return 1;
  if (b === undefined || b === null || Number.isNaN(b)) return -1;
  if (typeof a === 'string' || typeof b === 'string') return (names ??= new Intl.Collator('en', { numeric: true })).compare(a, b);
  return a < b ? -1 : a > b ? 1 : 0;
}

const collapsed = new Set(); // searches whose trials are hidden; stays while the user looks at other pages

// grouped returns the lines of the table: runs, and for each search { search, trials } followed by its trials, where
// the first of them was. They keep their order unless byNumber is set.
function grouped(runs, byNumber) {
  const searches = Map.groupBy(runs.filter((r) => r.trial), (r) => r.trial.search);
  return runs.flatMap((r) => {
    if (!r.trial) return r;
    const { search } = r.trial;
    const trials = searches.get(search);
    if (trials[0] !== r) return [];
    return [{ search, trials }, ...(collapsed.has(search) ? [] : byNumber ? trials.toSorted((a, b) => a.trial.number - b.trial.number) : trials)];
  });
}

export class Table {
  rows = []; // the runs that pass the filter
  lines = []; // the same, grouped
  sort = { name: 'begun', up: false };

  // chosen says which runs are drawn; changed is called after the user has changed that, or the
  // filter.
  constructor(chosen, changed) {
    this.chosen = chosen;
    this.changed = changed;
    this.filter = h('input', { type: 'search', placeholder: 'Filter: test.accuracy>0.9', 'aria-label': 'Filter runs', oninput: () => { this.set(this.all); this.changed(); } });
    const wide = h('button', { type: 'button', className: 'quiet', title: 'All columns', 'aria-label': 'All columns', onclick: () => this.element.parentElement.classList.toggle('wide-table') }, '⤢');
    this.count = h('span', { className: 'dim' });
    this.head = h('thead');
    this.body = h('tbody');
    this.table = h('table', {}, this.head, this.body);
    this.view = h('div', { className: 'scroll', tabIndex: 0, role: 'region', 'aria-label': 'Runs: arrow keys move, Space draws, Enter opens', onscroll: () => this.draw(), onkeydown: (e) => this.key(e) }, this.table);
    this.element = h('section', { className: 'runs' }, h('div', { className: 'controls' }, this.filter, this.count, wide), this.view);
    this.sizes = new ResizeObserver(() => this.draw());
    this.sizes.observe(this.view);
  }

  close() { this.sizes.disconnect(); }

  // set shows these runs, sorted and filtered.
  set(all) {
    this.all = all;
    this.columns = columns(all);
    this.element.classList.toggle('owned', this.columns.some((c) => c.name === 'owner'));
    const tests = this.filter.value.toLowerCase().split(/\s+/).filter(Boolean).map((word) => condition(word, this.columns));
    this.rows = all.filter((r) => tests.every((test) => test(r)));
    const by = this.columns.find((c) => c.name === this.sort.name);
    if (by && (by.name !== 'begun' || this.sort.up)) {
      const keyed = this.rows.map((r) => [by.value(r), r]);
      const missing = ([v]) => v === undefined || v === null || Number.isNaN(v);
      keyed.sort((a, b) => (missing(a) || missing(b) || this.sort.up ? compare(a[0], b[0]) : compare(b[0], a[0])));
      this.rows = keyed.map(([, r]) => r);
    }
    this.lines = grouped(this.rows, this.sort.name === 'begun');
    this.count.textContent = this.rows.length === all.length ? `${all.length} runs` : `${this.rows.length} of ${all.length}`;
    this.draw(true);
  }

  header(shown) {
    this.head.replaceChildren(h('tr', {}, h('th', { className: 'check' }, this.several()), ...shown.map((c) => {
      const active = this.sort.name === c.name;
      const flip = () => { this.sort = { name: c.name, up: active ? !this.sort.up : !c.number }; this.set(this.all); };
      return h('th', { className: c.number ? 'number' : '', 'aria-sort': active ? (this.sort.up ? 'ascending' : 'descending') : null },
        h('button', { type: 'button', id: `sort ${c.name}`, title: c.hint ?? '', onclick: flip }, c.title, active ? (this.sort.up ? ' ↑' : ' ↓') : ''));
    })));
  }

  // several returns the box that draws the first runs of the table, or none.
  several() {
    const first = this.rows.slice(0, colors).map((r) => r.id);
    const drawn = first.filter((id) => this.chosen.has(id)).length;
    const all = drawn > 0 && drawn === first.length;
    const title = all ? 'Draw none' : `Draw the first ${first.length}`;
    return h('input', { type: 'checkbox', id: 'draw several', color: 'var(--accent)', checked: all, indeterminate: drawn > 0 && !all, title, 'aria-label': title, onchange: () => { this.chosen.only(all ? [] : first); this.draw(true); this.changed(); } });
  }

  // shown leaves out what a narrow table has no room for. Its one result is the column that it is sorted by,
  // or else each run's own.
  shown() {
    if (this.view.clientWidth > 620) return this.columns;
    const results = this.columns.filter((c) => c.split);
    const result = results.find((c) => c.name === this.sort.name) ?? ownResult(this.rows, results);
    return [...this.columns.filter((c) => ['id', 'state', 'owner'].includes(c.name)), ...(result ? [result] : [])];
  }

  // draw is called often; the rows are made once, just before the browser shows the next frame.
  draw(whole = false) {
    if (whole) this.drawn = '';
    this.waiting ??= requestAnimationFrame(() => { this.waiting = null; this.paint(); });
  }

  paint() {
    const first = this.view.scrollTop / rowHeight;
    const top = Math.max(0, Math.floor(first) - 8);
    const end = Math.min(this.lines.length, top + Math.ceil((this.view.clientHeight || 600) / rowHeight) + 16);
    const key = `${top} ${end} ${this.view.clientWidth}`;
    if (key === this.drawn || !this.columns) return;
    this.drawn = key;
    const shown = this.shown(); // before anything changes, because it asks for sizes
    const focused = document.activeElement?.id;
    this.header(shown);
    this.element.classList.toggle('compact', shown !== this.columns);
    // Only one row is reached with Tab, from which the arrow keys lead to the others.
    if (!this.current || !this.lines.slice(top, end).some((r) => r.id === this.current)) this.current = this.lines.slice(Math.ceil(first), end).find((r) => r.id)?.id;
    const gap = (rows) => { const tr = h('tr', { className: 'gap', 'aria-hidden': 'true' }); tr.style.height = `${rows * rowHeight}px`; return tr; };
    this.body.replaceChildren(gap(top), ...this.lines.slice(top, end).map((r) => (r.trials ? this.group(r, shown) : this.row(r, shown))), gap(this.lines.length - end));
    if (focused && document.activeElement?.id !== focused) document.getElementById(focused)?.focus({ preventScroll: true });
  }

  // group returns the heading of a search. Its box draws the best trials.
  group({ search, trials }, shown) {
    const best = ranked(trials).slice(0, colors);
    const drawn = best.every((r) => this.chosen.has(r.id));
    const title = drawn ? 'Draw none' : `Draw the best ${best.length} of ${search}`;
    const box = h('input', { type: 'checkbox', id: `draw search ${search}`, color: 'var(--accent)', checked: drawn, title, 'aria-label': title, onchange: () => { this.chosen.only(drawn ? [] : best.map((r) => r.id)); this.draw(true); this.changed(); } });
    const open = !collapsed.has(search);
    const fold = h('button', { type: 'button', className: 'quiet', id: `fold ${search}`, 'aria-expanded': String(open), 'aria-label': `Trials of ${search}`, onclick: () => { if (!collapsed.delete(search)) collapsed.add(search); this.set(this.all); } }, open ? '▾' : '▸');
    const n = trials.filter((r) => r.trial.number).length;
    const about = `${n} ${n === 1 ? 'trial' : 'trials'}${best[0].trial.best ? `, best: ${trialName(best[0].trial)}` : ''}`;
    return h('tr', { className: 'group' }, h('td', { className: 'check' }, box), h('td', { colSpan: shown.length, title: `${search}: ${about}` }, fold,
      h('a', { href: `#/?${new URLSearchParams({ view: 'search', search })}` }, search), ' ', h('span', { className: 'dim' }, about)));
  }

  row(r, shown) {
    const box = h('input', { type: 'checkbox', checked: this.chosen.has(r.id), color: this.chosen.color(r.id), 'aria-label': `Draw ${r.id}`, id: `draw ${r.id}`, tabIndex: r.id === this.current ? 0 : -1, onfocus: () => this.enter(box), onchange: () => { this.chosen.toggle(r.id); this.draw(true); this.changed(); } });
    box.dataset.run = r.id;
    return h('tr', { className: r.trial && (r.trial.best ? 'trial best' : 'trial') }, h('td', { className: 'check' }, box), ...shown.map((c) => {
      if (c.name === 'id') return h('td', { className: 'name' }, h('a', { href: `#/run/${encodeURIComponent(r.id)}`, title: r.id, tabIndex: -1 }, r.trial ? trialName(r.trial) : r.id));
      if (c.name === 'owner') return h('td', { className: 'owner', title: r.owner }, r.owner ?? '–');
      const value = c.value(r);
      return h('td', { className: c.number || (!c.text && typeof value === 'number') ? 'number' : '' }, c.text ? c.text(r) : typeof value === 'number' ? number(value) : value ?? '–');
    }));
  }

  // enter makes this the row to which Tab comes back.
  enter(box) {
    this.current = box.dataset.run;
    for (const b of this.body.querySelectorAll('input[data-run]')) b.tabIndex = b === box ? 0 : -1;
  }

  // key moves from run to run, and opens one.
  key(e) {
    const run = document.activeElement.dataset.run;
    if (e.key === 'Enter' && run) location.hash = `#/run/${encodeURIComponent(run)}`;
    const boxes = [...this.table.querySelectorAll('input')];
    const at = boxes.indexOf(document.activeElement);
    const to = { ArrowDown: at + 1, ArrowUp: at - 1 }[e.key];
    if (to === undefined || !boxes[to]) return;
    boxes[to].focus();
    e.preventDefault();
  }
}
