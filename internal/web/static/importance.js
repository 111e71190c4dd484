// Hyperparameter importance: the fraction of the variance of the results that each setting explains.
import { ask } from './data.js';
import { h } from './dom.js';
import { objective } from './trials.js';

export class Importance {
  element = h('section', { className: 'card importance', hidden: true });

  // show asks the server for the importances of a search, given all of its runs. Without runs, it shows nothing.
  async show(runs) {
    const trial = runs[0]?.trial;
    const key = JSON.stringify([trial?.search, runs.filter((r) => r.trial.done).length, runs.find((r) => r.trial.best)?.trial]);
    if (key === this.key) return;
    this.key = key;
    if (trial?.search !== this.search) this.fill([]);
    this.search = trial?.search;
    if (!trial) return;

    try {
      const found = await ask(`api/importance?${new URLSearchParams({ search: trial.search })}`);
      if (key === this.key) this.fill(table(found, objective(trial).title));
    } catch {
      if (key === this.key) this.key = undefined; // the next update asks again
    }
  }

  fill(children) {
    this.element.replaceChildren(...children);
    this.element.hidden = !children.length;
  }
}

function table({ fields, estimated_from: trials }, result) {
  if (!fields) return [h('p', { className: 'dim' }, 'The importance of each hyperparameter needs at least five finished trials.')];
  if (fields.length < 2) return []; // a single hyperparameter explains everything

  const bar = (share) => { const i = h('i'); i.style.setProperty('--part', share); return i; };
  const row = (f) => h('tr', {}, h('td', {}, f.field), h('td', { className: 'number' }, `${Math.round(100 * f.share)} %`), h('td', { className: 'bar' }, bar(f.share)));
  return [
    h('h2', {}, `Importance for ${result} `, h('small', {}, 'the fraction of the variance that one hyperparameter explains alone')),
    h('table', { className: 'plain dense' }, h('tbody', {}, fields.map(row))),
    trials && h('p', { className: 'dim' }, `Estimated from the values that ${trials} trials have tried. `, h('code', {}, 'lockstep tune'), ' uses the whole search space, so its numbers may differ.'),
  ].filter(Boolean);
}
