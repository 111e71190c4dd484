// The page of the cluster: its jobs that have not ended and what they wait for, and its machines.
import { ask } from './data.js';
import { datasets } from './datasets.js';
import { ago, bytes, duration, ended, h, left, number, progress } from './dom.js';
import { state } from './table.js';

const every = 2000; // milliseconds between two looks

// phases is what a step spends its time on, in this order, each with its color.
const phases = { data: '--c6', forward: '--c0', backward: '--c4', waiting: '--c1', update: '--c2', evaluation: '--c5', checkpoint: '--c8', verification: '--c3' };

export class ClusterPage {
  looks = 0;

  constructor(runs) {
    this.runs = runs;
    this.jobs = h('section', { className: 'card' });
    this.machines = h('section', { className: 'card' });
    this.data = h('section', { className: 'card', hidden: true });
    this.element = h('article', { className: 'page stack' }, this.jobs, this.machines, this.data);
    this.timer = setInterval(() => this.look(), every);
    this.look();
  }

  close() { clearInterval(this.timer); }

  update() {
    const open = this.runs.all.filter((r) => !ended(r));
    const owned = open.some((r) => r.owner);
    this.jobs.replaceChildren(h('h2', {}, 'Jobs'), open.length
      ? table(['Job', 'State', 'Reason', 'Progress', 'Left', 'Workers', ...(owned ? ['Owner'] : [])], open.map((r) => [h('a', { href: `#/run/${encodeURIComponent(r.id)}` }, r.id), state(r),
        h('div', { className: 'reason' }, r.reason ?? '–'), h('progress', { value: progress(r), 'aria-label': 'Progress' }), duration(left(r)), r.workers?.join(' ') ?? '–', ...(owned ? [r.owner ?? '–'] : [])]))
      : h('p', { className: 'dim' }, 'None. ', h('a', { href: '#/submit' }, 'Submit a job file'), '.'));
  }

  async look() {
    if (document.hidden) return;
    try {
      if (this.looks++ % 10 === 0) { // datasets change rarely
        const data = await datasets(table);
        this.data.hidden = !data.length;
        this.data.replaceChildren(...data);
      }
      const { nodes, next, users } = await ask('api/nodes');
      const alive = (n) => h('span', { className: `state ${n.alive && !n.trouble && !n.faulty ? 'succeeded' : 'failed'}`, title: n.trouble || '' }, n.faulty ? 'faulty' : n.trouble ? 'behind' : n.alive ? 'alive' : 'lost');
      this.machines.replaceChildren(h('h2', {}, 'Workers'),
        table(['Worker', 'State', 'Job', 'Lanes', 'Records', 'Time of a step', 'Ring', 'Memory', 'Threads', 'Kernels', 'Address', 'Version', 'Heard'], nodes.workers.map((w) => [w.id, alive(w),
          w.job ? h('a', { href: `#/run/${encodeURIComponent(w.job)}` }, w.job) : 'free', w.lanes?.join(' ') || '–', w.load?.records_per_second ? `${number(Math.round(w.load.records_per_second))} per s` : '–', step(w.load?.step_seconds),
          next[w.id] && w.load?.ring_bytes_per_second ? `${rough(w.load.ring_bytes_per_second / 1e6)} MB/s → ${next[w.id]}` : '–',
          w.load?.memory_bytes ? `${bytes(w.load.memory_bytes)}${w.memory_limit_bytes ? ` of ${bytes(w.memory_limit_bytes)}` : ''}` : '–',
          w.threads, w.isa, w.address, w.version, ago(w.last_seen)])),
        nodes.workers.some((w) => w.load?.step_seconds) ? h('p', { className: 'legend' }, 'A step: ', ...Object.entries(phases).map(([name, color]) => h('span', { className: 'dot', color: `var(${color})` }, name))) : '',
        ...usage(users), h('h2', {}, 'Coordinators'),
        table(['Coordinator', 'State', 'Role', 'Address', 'Version'], nodes.coordinators.map((c) => [c.id, alive(c), c.leader ? 'leader' : 'follower', c.address, c.version])));
    } catch (error) {
      this.machines.replaceChildren(h('p', { className: 'error' }, error.message));
    }
  }
}

const rough = (v) => number(Number(v.toPrecision(3)));

// step draws how long each phase of a step takes.
function step(seconds) {
  const parts = Object.keys(phases).filter((name) => seconds?.[name] > 0);
  if (!parts.length) return '–';
  const sum = parts.reduce((all, name) => all + seconds[name], 0);
  const ms = (name) => `${name} ${rough(1000 * seconds[name])} ms`;
  return h('span', { className: 'step', title: parts.map(ms).join('\n') }, h('span', { className: 'phases', role: 'img', 'aria-label': parts.map(ms).join(', ') }, ...parts.map((name) => {
    const part = h('i', { color: `var(${phases[name]})` });
    part.style.setProperty('--part', seconds[name] / sum);
    return part;
  })), `${rough(1000 * sum)} ms`);
}

// usage lists what the jobs of each user have, and may have.
function usage(users) {
  if (!users?.length) return [];
  const of = (now, most) => (most === undefined ? now : `${now} of ${most}`);
  const upTo = (most) => (most === undefined ? 'no limit' : `up to ${most} each`);
  return [h('h2', {}, 'Users'), table(['User', 'Workers', 'Jobs'], users.map((u) => (u.user ? [u.user, of(u.workers, u.max_workers), of(u.jobs, u.max_jobs)] : ['all others', upTo(u.max_workers), upTo(u.max_jobs)])))];
}

const table = (titles, rows) => h('div', { className: 'wide' }, h('table', { className: 'plain' },
  h('thead', {}, h('tr', {}, ...titles.map((t) => h('th', {}, t)))), h('tbody', {}, ...rows.map((r) => h('tr', {}, ...r.map((v) => h('td', {}, v)))))));
