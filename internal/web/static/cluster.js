// The page of the cluster: its jobs that have not ended and what they wait for, and its machines.
import { state } from './columns.js';
import { ask } from './data.js';
import { datasets } from './datasets.js';
import { duration, ended, h, progress, refill, withinStep } from './dom.js';
import { WorkerTable, diskFree, health, totals } from './workers.js';

const every = 2000; // milliseconds between two looks

// copies says what a coordinator has yet to copy from the others.
function copies({ alive, backlog }) {
  if (!backlog) return alive ? 'complete' : '';
  return h('span', { className: 'error', title: backlog.problem || '' }, `lacks ${backlog.files}: ${backlog.names.join(', ')}`);
}
const maxNames = 4; // of the workers of a job; more are only counted

export class ClusterPage {
  looks = 0;

  constructor(runs) {
    this.runs = runs;
    this.totals = h('section', { className: 'card', hidden: true });
    this.workers = new WorkerTable();
    this.jobs = h('section', { className: 'card' });
    this.pending = h('section', { className: 'card', hidden: true });
    this.machines = h('section', { className: 'card' });
    this.data = h('section', { className: 'card', hidden: true });
    this.element = h('article', { className: 'page stack' }, this.totals, this.jobs, this.pending, this.workers.element, this.machines, this.data);
    this.timer = setInterval(() => this.look(), every);
    this.look();
  }

  close() { clearInterval(this.timer); }

  update() {
    const open = this.runs.all.filter((r) => !ended(r));
    const owned = open.some((r) => r.owner);
    refill(this.jobs, h('h2', {}, 'Jobs'), open.length
      ? table(['Job', 'State', 'Reason', 'Progress', 'Left', 'Workers', ...(owned ? ['Owner'] : [])], open.map((r) => [h('a', { href: `#/run/${encodeURIComponent(r.id)}` }, r.id), state(r),
        r.reason ? h('div', { className: 'reason' }, r.reason) : '–', h('div', { className: 'progress' }, h('progress', { value: progress(r), 'aria-label': 'Progress' }), withinStep(r)),
        duration(r.seconds_left), names(r.workers ?? []), ...(owned ? [r.owner ?? '–'] : [])]))
      : h('p', { className: 'dim' }, 'None. ', h('a', { href: '#/submit' }, 'Submit a job file'), '.'));
  }

  async look() {
    if (document.hidden) return;
    try {
      if (this.looks++ % 10 === 0) { // datasets change rarely
        const data = await datasets(table);
        this.data.hidden = !data.length;
        refill(this.data, ...data);
      }
      const { nodes, next, users, pending = [] } = await ask('api/nodes');
      this.pending.hidden = !pending.length;
      refill(this.pending, ...notQueued(pending));
      this.totals.hidden = false;
      this.totals.replaceChildren(totals(nodes.workers, this.runs.all.filter((r) => !ended(r))));
      if (nodes.upgrade) this.totals.append(h('p', {}, nodes.upgrade.summary));
      this.workers.show(nodes.workers, next);
      refill(this.machines, ...usage(users), h('h2', {}, 'Coordinators'),
        table(['Coordinator', 'State', 'Stored files', 'Role', 'Disk free', 'Address', 'Version'],
          nodes.coordinators.map((c) => [c.id, health(c), copies(c), c.leader ? 'leader' : 'follower', diskFree(c), c.address, c.version])));
    } catch (error) {
      this.totals.hidden = true;
      this.workers.element.hidden = true;
      refill(this.machines, h('p', { className: 'error' }, error.message));
    }
  }
}

const names = (ids) => (ids.length > maxNames ? h('span', { title: ids.join(' ') }, `${ids.length} workers`) : ids.join(' ') || '–');

// notQueued lists the jobs whose files are being sent or prepared, or that have ended before their data were ready.
function notQueued(jobs) {
  if (!jobs.length) return [];
  const cancel = (j) => h('button', {
    type: 'button',
    'data-key': j.id,
    onclick: (e) => ask(`api/jobs/${encodeURIComponent(j.id)}/cancel`, {}).catch((error) => e.target.replaceWith(h('span', { className: 'error' }, error.message))),
  }, 'Cancel');
  return [h('h2', {}, 'Not queued yet'), table(['Job', 'State', 'Progress', 'Owner', ''],
    jobs.map((j) => [j.id, j.state, h('div', { className: 'reason' }, j.error || j.reason || '–'), j.owner ?? '–', j.error ? '' : cancel(j)]))];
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
