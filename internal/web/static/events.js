// The events of a run. Of the routine ones, such as checkpoints, only the newest is listed, until the user asks for all.
import { h } from './dom.js';

export class Events {
  constructor() {
    this.all = h('input', { type: 'checkbox', onchange: () => this.show(this.events) });
    this.count = h('span');
    this.choice = h('p', { className: 'dim' }, h('label', {}, this.all, ' ', this.count));
    this.table = h('table', { className: 'pairs' });
    this.element = h('section', { className: 'events' }, h('h2', {}, 'Events'), this.choice, this.table);
  }

  // show lists these events, and returns the element.
  show(events) {
    this.events = events;
    const earlier = new Set(events.filter((e) => e.routine).slice(0, -1));
    this.choice.hidden = !earlier.size;
    this.count.textContent = `Show ${earlier.size} earlier routine ${earlier.size === 1 ? 'event' : 'events'}`;
    this.table.replaceChildren(...events.filter((e) => this.all.checked || !earlier.has(e)).map((e) =>
      h('tr', { className: e.routine ? 'dim' : '' }, h('th', { scope: 'row' }, new Date(e.at).toLocaleTimeString()), h('td', {}, e.message))));
    return this.element;
  }
}
