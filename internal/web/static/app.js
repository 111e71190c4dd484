// The page: its address after # says what it shows.
import { ago, h, progress } from './dom.js';
import { Runs } from './data.js';
import { ClusterPage } from './cluster.js';
import { CurvesPage } from './curves.js';
import { RunPage } from './run.js';
import { submitPage } from './submit.js';

const runs = new Runs();
const main = document.getElementById('main');
const nav = document.getElementById('nav');
const status = document.getElementById('status');

const pages = [
  { name: 'Runs', address: '#/', make: (query) => new CurvesPage(runs, query) },
  { name: 'Cluster', address: '#/cluster', make: () => new ClusterPage(runs), cluster: true },
  { name: 'Submit', address: '#/submit', make: submitPage, cluster: true },
];

let page = null; // what is shown
let current = null; // its entry in pages, if it has one

// route shows the page that the address names: #/run/ID or one of pages, with its parameters after ?.
function route() {
  const [address, query] = (location.hash || '#/').split(/\?(.*)/s);
  const run = address.match(/^#\/run\/(.+)$/);
  const next = pages.find((p) => p.address === address) ?? pages[0];
  page?.close();
  page = run ? new RunPage(runs, decodeURIComponent(run[1])) : next.make(new URLSearchParams(query));
  main.replaceChildren(page.element);
  current = run ? null : next;
  links();
  title();
  page.update();
}

// title tells in the browser's tab how far the run is that the page shows, or any that goes on.
function title() {
  const id = page.id;
  const run = id ? runs.known.get(id) : runs.all.find((r) => r.state === 'running');
  const far = run?.state === 'running' ? `${Math.floor(100 * progress(run))} % ` : '';
  document.title = run ? `${far}${run.id} – lockstep` : 'lockstep';
}

// links leaves out pages that need a cluster if there is none.
function links() {
  nav.replaceChildren(...pages.filter((p) => runs.cluster || !p.cluster).map((p) => h('a', { href: p.address, 'aria-current': p === current ? 'page' : null }, p.name)));
}

let pressed = false; // a pointer is down
let late = false; // there is news that waits for it

// changed shows what is new, but not between the two halves of a click: that would miss its button.
function changed() {
  late = pressed;
  if (pressed) return;
  status.textContent = runs.connected ? '' : runs.cluster ? 'The coordinator does not answer.' : 'lockstep has ended. `lockstep ui` shows its runs here again.';
  links();
  title();
  page?.update();
}

// theme switches between light and dark; without a choice the system decides.
function theme(choice) {
  if (choice) document.documentElement.dataset.theme = choice;
  page?.redraw?.();
}

document.querySelector('.skip').addEventListener('click', (e) => { // its address would lead to another page
  e.preventDefault();
  main.focus();
});
document.getElementById('theme').addEventListener('click', () => {
  const dark = getComputedStyle(document.documentElement).colorScheme === 'dark';
  localStorage.setItem('theme', dark ? 'light' : 'dark');
  theme(dark ? 'light' : 'dark');
});
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => theme());
window.addEventListener('hashchange', route);
window.addEventListener('pointerdown', () => { pressed = true; }, true);
for (const end of ['pointerup', 'pointercancel']) {
  window.addEventListener(end, () => setTimeout(() => { pressed = false; if (late) changed(); }), true);
}
runs.addEventListener('change', changed);
setInterval(() => { for (const e of main.querySelectorAll('time[datetime]')) e.textContent = ago(e.dateTime); }, 1000);
theme(localStorage.getItem('theme'));
route();
runs.follow();
