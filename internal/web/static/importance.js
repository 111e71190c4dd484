// Hyperparameter importance: the fraction of the variance of the results that each setting explains.
import { ask } from './data.js';
import { h } from './dom.js';

const maxRuns = 150; // runs that are compared

export class Importance {
  element = h('section', { className: 'card importance', hidden: true });

  // show compares the settings of runs. axes are those of the settings, lines have the place of each run on
  // them, and then that on the axis of the result.
  async show(name, axes, lines) {
    const whole = lines.filter((l) => l.at.every((v) => v !== null)).slice(0, maxRuns);
    const fields = axes.map((a) => ({ name: a.title, values: a.texts ?? 0 }));
    const round = (v) => Number(v.toFixed(3));
    const places = whole.map((l) => fields.map((f, i) => round(f.values ? (l.at[i] * (f.values - 1) + 0.5) / f.values : l.at[i])));
    const query = new URLSearchParams({ of: JSON.stringify({ fields, places, results: whole.map((l) => round(l.at.at(-1))) }) });
    if (this.query === String(query)) return;
    this.query = String(query);
    const found = axes.length > 1 && whole.length >= 5 ? await ask(`api/importance?${query}`).catch(() => []) : [];
    if (this.query !== String(query)) return; // other runs are shown in the meantime
    this.element.hidden = !found.length;
    const bar = (share) => { const i = h('i'); i.style.setProperty('--part', share); return i; };
    this.element.replaceChildren(h('h2', {}, `Importance for ${name} `, h('small', {}, 'the fraction of the variance that one hyperparameter explains alone')),
      h('table', { className: 'plain dense' }, h('tbody', {}, ...found.map((f) => h('tr', {}, h('td', {}, f.field), h('td', { className: 'number' }, `${Math.round(100 * f.share)} %`), h('td', { className: 'bar' }, bar(f.share)))))));
  }
}
