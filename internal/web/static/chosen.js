// The runs whose curves are drawn, each with a color that it keeps while it is drawn.

import { begun } from './dom.js';

export const colors = 10; // --c0 to --c9 in the style sheet
const automatic = 8; // runs that begin are drawn without being asked for, up to this many

export class Chosen {
  slots = new Map(); // run id -> number of its color
  newest = ''; // when the newest run began that was there before
  restored = false; // a URL has named the runs, so no others are added

  has(id) { return this.slots.has(id); }

  color(id) { return this.has(id) ? `var(--c${this.slots.get(id) % colors})` : 'transparent'; }

  toggle(id) {
    if (this.slots.delete(id)) return;
    const used = new Set(this.slots.values());
    let slot = 0;
    while (used.has(slot)) slot++;
    this.slots.set(id, slot);
  }

  // only draws these runs and no others.
  only(ids) {
    for (const id of [...this.slots.keys()]) if (!ids.includes(id)) this.slots.delete(id);
    for (const id of ids) if (!this.has(id)) this.toggle(id);
  }

  // restore draws the runs that a URL names, with colors in their order.
  restore(ids) {
    this.slots.clear();
    this.only(ids);
    this.restored = true;
  }

  // follow first draws the runs that go on or, if there are none, the newest; later each run that
  // begins. all has the newest first.
  follow(all) {
    if (!all.length || this.restored) return; // a restored run may be in a part of the list that has not arrived
    const there = new Set(all.map((r) => r.id));
    for (const id of this.slots.keys()) if (!there.has(id)) this.slots.delete(id);
    let fresh = all.filter((r) => (this.newest ? begun(r) > this.newest : r.state === 'running'));
    if (!this.newest && !fresh.length) fresh = [all.find((r) => r.started_at) ?? all[0]];
    this.newest = begun(all[0]);
    for (const r of fresh.reverse()) if (this.slots.size < automatic && !this.has(r.id)) this.toggle(r.id);
  }
}
