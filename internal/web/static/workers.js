// The workers of a cluster: their totals, and a table in which they are grouped by job.
import { ago, bytes, count, duration, h, number, refill } from './dom.js';

const maxUnfolded = 16; // workers of a cluster whose groups are all open at first
const stragglerFactor = 1.25; // a worker that computes so much longer than the mean of its job is named
const contendedWait = 0.25; // as placement.ContendedWait: a worker that waits for a CPU this fraction of the time has shared or busy cores

// phases is what a step spends its time on, in this order, each with its color.
const phases = { data: '--c6', forward: '--c0', backward: '--c4', waiting: '--c1', update: '--c2', evaluation: '--c5', checkpoint: '--c8', verification: '--c3' };
const titles = ['Worker', 'State', 'Lanes', 'Records', 'Time of a step', 'Ring', 'Memory', 'Threads', 'Disk free', 'Labels', 'Kernels', 'Address', 'Version', 'Heard'];

const sum = (workers, value) => workers.reduce((all, w) => all + (value(w) ?? 0), 0);
const rough = (v) => number(Number(v.toPrecision(3)));
const plural = (n, word) => `${count(n)} ${word}${n === 1 ? '' : 's'}`;
const usable = (w) => w.alive && !w.faulty;
const lost = (w) => !usable(w) && !w.stopped;
const rate = (records) => (records > 0 ? `${records < 100 ? rough(records) : number(Math.round(records))} per s` : '–');
const time = (seconds) => (seconds < 1 ? `${rough(1000 * seconds)} ms` : duration(seconds));

// health shows the state of a worker or a coordinator.
export const health = (n) => h('span', { className: `state ${!lost(n) && !n.trouble ? 'succeeded' : 'failed'}`, title: n.trouble || n.incompatible || '' },
  n.revoked ? 'revoked' : n.incompatible ? 'incompatible' : n.faulty ? 'faulty' : n.draining ? 'draining' : n.drained ? 'drained' : n.trouble ? 'behind' : n.alive ? 'alive' : n.stopped ? 'stopped' : 'lost');

// diskFree shows the free space on the disk of a worker or a coordinator.
export const diskFree = (n) => (n.disk ? bytes(n.disk.free_bytes) : '–');

// totals sums up the workers, and the jobs that have not ended.
export function totals(workers, jobs) {
  const alive = workers.filter(usable);
  const busy = alive.filter((w) => w.job);
  const running = jobs.filter((j) => j.state === 'running').length;
  const all = {
    Workers: count(alive.length), Training: count(busy.length), Free: count(alive.filter((w) => !w.job && !w.drained).length), 'Lost or faulty': count(workers.filter(lost).length),
    'Threads in use': `${count(threads(busy))} of ${count(threads(alive))}`, Memory: memory(alive),
    'Jobs running': count(running), 'Jobs waiting': count(jobs.length - running),
  };
  return h('dl', { className: 'results totals' }, ...Object.entries(all).map(([title, value]) => h('div', {}, h('dt', {}, title), h('dd', {}, value))));
}

// WorkerTable has a row for each group of workers, which opens to a row for each worker.
export class WorkerTable {
  chosen = new Map(); // whether the user has opened or closed a group, by its key
  element = h('section', { className: 'card', hidden: true });

  // show draws the workers. next names the worker to which each sends.
  show(workers, next) {
    const bodies = groups(workers).map((group) => {
      const open = this.chosen.get(group.key) ?? (workers.length <= maxUnfolded || (group.key === 'lost' && group.members.length <= maxUnfolded));
      const toggle = h('button', { className: 'fold', 'data-key': group.key, 'aria-expanded': String(open), onclick: () => { this.chosen.set(group.key, !open); this.show(workers, next); } },
        plural(group.members.length, 'worker'));
      return h('tbody', {}, groupRow(toggle, group), open ? group.members.map((w) => workerRow(w, next[w.id])) : null);
    });
    const table = h('div', { className: 'wide' }, h('table', { className: 'plain workers' }, h('thead', {}, h('tr', {}, ...titles.map((t) => h('th', {}, t)))), ...bodies));
    const legend = h('p', { className: 'legend' }, 'A step: ', ...Object.entries(phases).map(([name, color]) => h('span', { className: 'dot', color: `var(${color})` }, name)));
    this.element.hidden = false;
    refill(this.element, h('h2', {}, 'Workers'), table, workers.some((w) => w.load?.step_seconds) ? legend : '');
  }
}

// groups returns the workers of each job, then the free ones, then those that cannot train.
function groups(workers) {
  const byName = new Intl.Collator('en', { numeric: true }).compare;
  const sorted = workers.toSorted((a, b) => byName(a.id, b.id));
  const jobs = [...new Set(sorted.filter(usable).map((w) => w.job).filter(Boolean))].sort(byName);
  return [
    ...jobs.map((job) => ({ key: `job ${job}`, title: h('a', { href: `#/run/${encodeURIComponent(job)}` }, job), members: sorted.filter((w) => usable(w) && w.job === job) })),
    { key: 'free', title: 'free', members: sorted.filter((w) => usable(w) && !w.job && !w.drained) },
    { key: 'drained', title: 'drained', members: sorted.filter((w) => usable(w) && !w.job && w.drained) },
    { key: 'stopped', title: 'stopped', members: sorted.filter((w) => w.stopped) },
    { key: 'lost', title: h('span', { className: 'state failed' }, 'lost or faulty'), members: sorted.filter(lost) },
  ].filter((group) => group.members.length);
}

const cells = (values) => values.map((v) => h('td', {}, v));

// groupRow has the sums over a group, its mean step, and its straggler.
function groupRow(toggle, { title, members }) {
  const alive = members.filter(usable);
  const timed = alive.filter((w) => w.load?.step_seconds);
  const mean = (value) => sum(timed, value) / timed.length;
  const computing = (w) => (w.load.step_seconds.forward ?? 0) + (w.load.step_seconds.backward ?? 0);
  const slowest = timed.toSorted((a, b) => computing(b) - computing(a))[0];
  const ring = timed.length > 1 && mean((w) => w.load.ring_bytes_per_second);
  return h('tr', { className: 'group' }, cells([toggle, title, sum(alive, (w) => w.lanes?.length) || '–', rate(sum(alive, (w) => w.load?.records_per_second)),
    step(Object.fromEntries(Object.keys(phases).map((name) => [name, mean((w) => w.load.step_seconds[name])]))),
    ring ? `${rough(ring / 1e6)} MB/s` : '–', memory(alive), count(threads(members))]),
  h('td', { colSpan: 6 }, contention(alive) || (slowest && computing(slowest) > stragglerFactor * mean(computing) ? `straggler: ${slowest.id}` : '')));
}

// machines groups workers by their machine. A worker that cannot identify its machine counts as one.
const machines = (workers) => [...Map.groupBy(workers, (w) => w.machine || w).values()];

// cores counts the logical CPUs that the workers of one machine may use.
const cores = (workers) => new Set(workers.flatMap((w) => w.cpus ?? [])).size || Infinity;

// threads counts the threads that can run at the same time, which are at most one for each CPU.
const threads = (workers) => sum(machines(workers), (m) => Math.min(sum(m, (w) => w.threads), cores(m)));

// contention names shared or busy cores if a worker of a job waits long for a CPU, and is empty otherwise.
function contention(workers) {
  const [worst] = workers.filter((w) => w.job && w.load?.cpu_wait >= contendedWait).sort((a, b) => b.load.cpu_wait - a.load.cpu_wait);
  if (!worst) return '';
  const neighbors = machines(workers).find((m) => m.includes(worst));
  const wanted = sum(neighbors, (w) => w.threads);
  const waits = `${worst.id} waits for a CPU ${Math.round(100 * worst.load.cpu_wait)} % of the time`;
  return neighbors.length > 1 && wanted > cores(neighbors)
    ? `shared cores: ${plural(neighbors.length, 'worker')} run ${wanted} threads on ${plural(cores(neighbors), 'core')}, and ${waits}` : `busy cores: ${waits}`;
}

const workerRow = (w, next) => h('tr', {}, cells([w.id, health(w), h('span', { title: w.lanes?.join(' ') }, w.lanes?.length || '–'), rate(w.load?.records_per_second), step(w.load?.step_seconds),
  next && w.load?.ring_bytes_per_second ? `${rough(w.load.ring_bytes_per_second / 1e6)} MB/s → ${next}` : '–', memory([w]), w.threads,
  diskFree(w), w.labels?.join(', ') || '–', w.isa, address(w), w.version, ago(w.last_seen)]));

// address says also if a worker accepts no connections there.
const address = (w) => (w.unreachable ? h('span', { title: `It trains over outbound connections: ${w.unreachable}` }, `${w.address} (unreachable)`) : w.address);

// memory says what some workers use, and what they may use if all have a limit. Workers on one machine share its memory.
function memory(workers) {
  const used = sum(workers, (w) => w.load?.memory_bytes);
  if (!used) return '–';
  return workers.every((w) => w.memory_limit_bytes) ? `${bytes(used)} of ${bytes(sum(machines(workers), (m) => Math.max(...m.map((w) => w.memory_limit_bytes))))}` : bytes(used);
}

// step draws how long each phase of a step takes.
function step(seconds) {
  const parts = Object.keys(phases).filter((name) => seconds?.[name] > 0);
  if (!parts.length) return '–';
  const whole = sum(parts, (name) => seconds[name]);
  const texts = parts.map((name) => `${name} ${time(seconds[name])}`);
  return h('span', { className: 'step', title: texts.join('\n') }, h('span', { className: 'phases', role: 'img', 'aria-label': texts.join(', ') }, ...parts.map((name) => {
    const part = h('i', { color: `var(${phases[name]})` });
    part.style.setProperty('--part', seconds[name] / whole);
    return part;
  })), time(whole));
}
