// The page of all runs: a table, and beside it a plot of them: the curves of those that are
// checked, the same below the settings in which they differ, or the whole search. The URL holds what
// the user has chosen, as in #/?view=compare&run=ID&run=ID&sort=time&order=up, or #/?view=search&search=ID.
import { h } from './dom.js';
import { Chosen } from './chosen.js';
import { Compare } from './compare.js';
import { Panels } from './panels.js';
import { Parallel } from './parallel.js';
import { trialName } from './results.js';
import { Table } from './table.js';
import { remember } from './url.js';

const chosen = new Chosen(); // stays while the user looks at other pages

const views = ['Curves', 'Compare', 'Search'];

export class CurvesPage {
  // query has the parameters of the URL.
  constructor(runs, query) {
    this.runs = runs;
    this.view = views.find((name) => name.toLowerCase() === query.get('view')) ?? views[0];
    this.linked = query.size > 0; // the URL follows the page
    if (query.has('run')) chosen.restore(query.getAll('run').filter(Boolean));
    else chosen.restored = false;
    const changed = () => { this.linked = true; this.draw(); };
    this.table = new Table(chosen, changed, query);
    this.panels = new Panels(changed);
    this.compare = new Compare();
    this.search = new Parallel((run) => { location.hash = `#/run/${encodeURIComponent(run.id)}`; }, changed, query);
    this.empty = h('p', { className: 'empty' });
    this.tabs = h('div', { className: 'tabs', role: 'tablist', onkeydown: (e) => this.key(e) }, ...views.map((name) => h('button', { type: 'button', role: 'tab', onclick: () => { this.view = name; changed(); } }, name)));
    this.element = h('div', { className: 'split' }, this.table.element, h('div', { className: 'side' }, this.empty, this.tabs, this.compare.element, this.panels.element, this.search.element));
  }

  close() {
    this.table.close();
    this.panels.close();
    this.search.close();
  }

  update() {
    chosen.follow(this.runs.all);
    this.table.set(this.runs.all);
    this.draw();
  }

  redraw() {
    this.panels.redraw();
    this.search.draw();
  }

  // key goes to the tab beside this one.
  key(e) {
    const to = { ArrowLeft: 'previousElementSibling', ArrowRight: 'nextElementSibling' }[e.key];
    const tab = to && e.target[to];
    tab?.focus();
    tab?.click();
  }

  // link makes the URL restore what the page shows.
  link() {
    if (!this.linked || !this.element.isConnected || !this.runs.all.length) return;
    const run = chosen.slots.size ? [...chosen.slots.keys()] : '';
    remember({ view: this.view.toLowerCase(), ...(this.view === 'Search' && this.search.parameters()), run, ...this.panels.parameters(), ...this.table.parameters() });
  }

  // draw shows the view that was chosen.
  async draw() {
    const some = this.runs.all.length > 0;
    this.element.classList.toggle('wide-table', this.table.wide);
    this.empty.hidden = some;
    if (!some) this.empty.replaceChildren('No runs yet. ', ...(this.runs.cluster ? [h('a', { href: '#/submit' }, 'Submit a job file'), ' or use ', h('code', {}, 'lockstep submit job.yaml'), '.']
      : [h('code', {}, 'lockstep demo'), ' or ', h('code', {}, 'lockstep train job.yaml'), ' adds one.']));
    this.tabs.hidden = !some;
    for (const tab of this.tabs.children) {
      tab.setAttribute('aria-selected', tab.textContent === this.view);
      tab.tabIndex = tab.textContent === this.view ? 0 : -1;
    }
    this.compare.element.hidden = !some || this.view !== 'Compare';
    this.panels.element.hidden = !some || this.view === 'Search';
    this.search.element.hidden = !some || this.view !== 'Search';
    if (this.view === 'Search') this.search.set(this.table.rows, this.runs.all);
    this.link();
    if (this.view === 'Search') return;
    const ids = [...chosen.slots.keys()].filter((id) => this.runs.known.has(id));
    const trials = ids.map((id) => this.runs.known.get(id).trial);
    const oneSearch = new Set(trials.filter(Boolean).map((t) => t.search)).size === 1;
    const labels = trials.map((t, i) => (!t ? ids[i] : oneSearch ? trialName(t) : `${trialName(t)} of ${t.search}`)); // as in the list
    const found = await Promise.allSettled(ids.map((id) => this.runs.detail(id)));
    const shown = found.flatMap((f, i) => (f.status === 'fulfilled' && chosen.has(ids[i]) ? [{ run: f.value, color: chosen.color(ids[i]), label: labels[i] }] : []));
    if (this.view === 'Compare') this.compare.show(shown, this.runs.all.length);
    this.panels.show(shown);
  }
}
