// The events of a run. Of the checkpoints that went well only the newest is listed, until the user asks for all.
import { h } from './dom.js';

// Stored runs have only the text of an event. A checkpoint that was given up is not routine.
const routine = (e) => /^checkpoint at [^:]* (is durable$|registered, sha256 )/.test(e.message);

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
    const earlier = new Set(events.filter(routine).slice(0, -1));
    this.choice.hidden = !earlier.size;
    this.count.textContent = `Show ${earlier.size} earlier checkpoint ${earlier.size === 1 ? 'event' : 'events'}`;
    this.table.replaceChildren(...events.filter((e) => this.all.checked || !earlier.has(e)).map((e) =>
      h('tr', { className: routine(e) ? 'dim' : '' }, h('th', { scope: 'row' }, new Date(e.at).toLocaleTimeString()), h('td', {}, e.message))));
    return this.element;
  }
}
