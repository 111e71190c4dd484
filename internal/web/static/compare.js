// The settings in which runs differ, beside their results.
import { ask } from './data.js';
import { duration, h, took } from './dom.js';
import { measures, resultText } from './results.js';

export class Compare {
  element = h('section', { className: 'compare', 'aria-label': 'Differences' });

  // show compares runs, each { run, color, label }, of all that there are.
  async show(shown, all) {
    const ids = shown.map((s) => s.run.id);
    const key = [all > 1, ...shown.map((s) => `${s.run.id} ${s.color} ${s.run.updated}`)].join();
    if (key === this.key) return;
    this.key = key;
    if (shown.length < 2) {
      this.element.replaceChildren(h('p', { className: 'dim' }, all > 1 ? 'Check another run in the table to compare the two.'
        : ['Train once more with another setting to compare the two, for example with ', h('code', {}, '--set epochs=20'), '.']));
      return;
    }
    let fields;
    try {
      fields = await ask(`api/compare?${new URLSearchParams(ids.map((id) => ['run', id]))}`);
    } catch (error) {
      this.element.replaceChildren(h('p', { className: 'error' }, error.message));
      return;
    }
    if (key !== this.key) return; // the user has chosen others in the meantime
    const runs = shown.map((s) => s.run.summary);
    const row = (name, values, kind) => h('tr', {}, h('th', { scope: 'row' }, name), ...values.map((v) => h('td', { className: kind }, v)));
    this.element.replaceChildren(h('div', { className: 'card wide' }, h('table', { className: 'plain' },
      h('thead', {}, h('tr', {}, h('th'), ...shown.map((s) => h('th', { className: 'dot', color: s.color }, h('a', { href: `#/run/${encodeURIComponent(s.run.id)}` }, s.label))))),
      h('tbody', {}, ...fields.map((f) => row(f.field, f.values.map((v) => v || '–'), 'setting')),
        ...measures(runs).map((m) => row(m.title, runs.map((r) => resultText(r, m.value(r))), 'result')),
        row('time', runs.map((r) => duration(took(r))), 'result')))));
    if (!fields.length) this.element.firstChild.prepend(h('p', { className: 'dim' }, 'These runs have the same settings.'));
  }
}
