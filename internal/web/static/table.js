// A table of runs. Only the rows that are in view have elements, so ten thousand runs are no
// more work than thirty.
import { colors } from './chosen.js';
import { columns, informative, narrow } from './columns.js';
import { h } from './dom.js';
import { filter } from './filter.js';
import { trialName } from './results.js';
import { ranked } from './trials.js';

const rowHeight = 30;

// label returns the name of a run in parts. Similar names differ at their ends, so the style sheet moves the time of a
// run to a second line if space is short, and cuts a part that is still too long in its middle.
function label(r, grouped) {
  const [stem, rest] = r.trial ? [trialName(r.trial), grouped ? '' : ` of ${r.trial.search}`] : r.id.split(/(-\d{8}-\d{6}.*)/);
  return [stem, rest].filter(Boolean).map((part) => h('span', { className: 'part' }, h('span', {}, part.slice(0, -10)), part.slice(-10)));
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
// the first of them was.
function grouped(runs) {
  const searches = Map.groupBy(runs.filter((r) => r.trial), (r) => r.trial.search);
  return runs.flatMap((r) => {
    if (!r.trial) return r;
    const { search } = r.trial;
    const trials = searches.get(search);
    if (trials[0] !== r) return [];
    return [{ search, trials }, ...(collapsed.has(search) ? [] : trials.toSorted((a, b) => a.trial.number - b.trial.number))];
  });
}

export class Table {
  rows = []; // the runs that pass the filter
  lines = []; // the same, with the headings of searches

  // chosen says which runs are drawn; changed is called after the user has changed that, or anything else that
  // parameters returns. query has the parameters of the URL.
  constructor(chosen, changed, query) {
    this.chosen = chosen;
    this.changed = changed;
    this.sort = { name: query.get('sort') ?? 'begun', up: query.get('order') === 'up' };
    this.wide = query.get('columns') === 'all';
    this.filter = h('input', { type: 'search', value: query.get('filter'), placeholder: 'Filter: lr<0.01 accuracy>0.9', 'aria-label': 'Filter runs', oninput: () => { this.set(this.all); this.changed(); } });
    const wide = h('button', { type: 'button', className: 'quiet', title: 'All columns', 'aria-label': 'All columns', onclick: () => { this.wide = !this.wide; this.draw(true); this.changed(); } }, '⤢');
    this.hint = h('p', { className: 'empty', role: 'status' });
    this.count = h('span', { className: 'dim' });
    this.head = h('thead');
    this.body = h('tbody');
    this.table = h('table', {}, this.head, this.body);
    this.view = h('div', { className: 'scroll', tabIndex: 0, role: 'region', 'aria-label': 'Runs: arrow keys move, Space draws, Enter opens', onscroll: () => this.draw(), onkeydown: (e) => this.key(e) }, this.table, this.hint);
    this.element = h('section', { className: 'runs' }, h('div', { className: 'controls' }, this.filter, this.count, wide), this.view);
    this.sizes = new ResizeObserver(() => this.draw());
    this.sizes.observe(this.view);
  }

  close() { this.sizes.disconnect(); }

  // parameters returns what the URL needs to restore the table.
  parameters() {
    const sorted = this.sort.name !== 'begun' || this.sort.up;
    return { filter: this.filter.value || undefined, ...(sorted && { sort: this.sort.name, order: this.sort.up ? 'up' : 'down' }), columns: this.wide ? 'all' : undefined };
  }

  // set shows these runs, sorted and filtered.
  set(all) {
    this.all = all;
    const every = columns(all);
    const { rows, read, hint } = filter(this.filter.value, all, every);
    const by = every.find((c) => c.name === this.sort.name);
    this.rows = rows;
    this.hint.textContent = hint;
    this.hint.hidden = !hint;
    if (by && (by.name !== 'begun' || this.sort.up)) {
      const keyed = this.rows.map((r) => [by.value(r), r]);
      const missing = ([v]) => v === undefined || v === null || Number.isNaN(v);
      keyed.sort((a, b) => (missing(a) || missing(b) || this.sort.up ? compare(a[0], b[0]) : compare(b[0], a[0])));
      this.rows = keyed.map(([, r]) => r);
    }

    // In any order but that of time, each trial takes its own place among the other runs.
    this.grouped = !by || by.name === 'begun';
    this.lines = this.grouped ? grouped(this.rows) : this.rows;
    this.columns = informative(every, this.rows, [by, ...read]);
    this.few = narrow(this.columns, this.rows, by, read);
    this.element.classList.toggle('owned', this.columns.some((c) => c.name === 'owner'));
    this.count.textContent = this.rows.length === all.length ? `${all.length} runs` : `${this.rows.length} of ${all.length}`;
    this.draw(true);
  }

  header(shown) {
    this.head.replaceChildren(h('tr', {}, h('th', { className: 'check' }, this.several()), ...shown.map((c) => {
      const active = this.sort.name === c.name;
      const flip = () => { this.sort = { name: c.name, up: active ? !this.sort.up : c.up }; this.set(this.all); this.changed(); };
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
    const shown = this.wide || this.view.clientWidth > 620 ? this.columns : this.few; // before anything changes, because it asks for sizes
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
    return h('tr', { className: `${r.trial && this.grouped ? 'trial' : ''} ${r.trial?.best ? 'best' : ''}` }, h('td', { className: 'check' }, box), ...shown.map((c) => {
      if (c.name === 'id') return h('td', { className: 'name' }, h('a', { href: `#/run/${encodeURIComponent(r.id)}`, title: r.id, tabIndex: -1 }, label(r, this.grouped)));
      if (c.name === 'owner') return h('td', { className: 'owner', title: r.owner }, r.owner ?? '–');
      return h('td', { className: c.number ? 'number' : '', title: c.setting && c.text(r) }, c.text(r));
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
