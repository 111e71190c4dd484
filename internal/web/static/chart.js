// A Chart draws curves on a canvas. Drag over it to zoom in, double-click or press Escape to
// see everything again. Arrow keys move the cursor. Charts of one Group share zoom and cursor.
import { h, number, short } from './dom.js';
import { extent, logTicks, nearest, smooth, ticks } from './scale.js';

const room = { left: 46, right: 10, top: 8, bottom: 20 }; // long labels widen the left
const gap = 6; // pixels between the y axis and its labels
const far = 1e5; // pixels; a canvas drops lines to points that are much further

// Group is what charts share: options, the part of the x axis that is shown, and the cursor.
export class Group {
  charts = new Set();
  smoothing = 0;
  log = false;
  range = null;
  cursor = null;
  zoomed = null; // is called with whether only a part is shown

  change(what) {
    Object.assign(this, what);
    if ('range' in what) this.zoomed?.(this.range !== null);
    for (const c of this.charts) c.draw();
  }
}

// crossing returns the height at which the line of a curve passes x, or null if it does not.
function crossing({ x: xs, line }, x, log) {
  const i = xs.findIndex((v) => v >= x);
  const [a, b] = [line[i - 1], line[i]];
  if (!Number.isFinite(a) || !Number.isFinite(b)) return null;
  const part = (x - xs[i - 1]) / (xs[i] - xs[i - 1]);
  return log && a > 0 && b > 0 ? a * (b / a) ** part : a + (b - a) * part;
}

export class Chart {
  // curves is a list of { label, color, x, y, marks, exact, outlier }: marks are measured rarely and get
  // dots, exact curves are never smoothed, and the y axis does not stretch to fit an outlier.
  curves = [];

  moments = []; // each { x, text } gets a dashed vertical line, and its text in the tip when the cursor is near

  unit = 'step'; // of the x axis

  left = room.left; // pixels before the y axis

  constructor(title, group) {
    this.group = group;
    this.title = title;
    this.canvas = h('canvas', { tabIndex: 0, role: 'img' });
    this.tip = h('div', { className: 'tip', hidden: true });
    this.grow = h('button', { className: 'quiet', type: 'button', 'aria-label': `Enlarge ${title}`, title: 'Enlarge', onclick: () => this.element.classList.toggle('large') }, '⤢');
    this.element = h('figure', { className: 'chart' }, h('figcaption', {}, h('span', {}, title), this.grow), h('div', { className: 'plot' }, this.canvas, this.tip));
    this.listen();
    this.sizes = new ResizeObserver(() => this.draw());
    this.sizes.observe(this.canvas.parentElement);
    group.charts.add(this);
  }

  close() {
    this.sizes.disconnect();
    this.group.charts.delete(this);
  }

  listen() {
    const c = this.canvas;
    let from = null;
    c.addEventListener('pointerdown', (e) => { if (e.button === 0) { from = e.offsetX; c.setPointerCapture(e.pointerId); } });
    c.addEventListener('pointermove', (e) => {
      this.drag = from !== null && Math.abs(e.offsetX - from) > 4 ? [from, e.offsetX] : null;
      this.group.change({ cursor: this.toX(e.offsetX), active: this });
    });
    c.addEventListener('pointerup', () => {
      const drag = this.drag?.map((p) => this.toX(p)).sort((a, b) => a - b);
      from = this.drag = null;
      if (drag) this.group.change({ range: drag });
    });
    c.addEventListener('pointerleave', () => { if (from === null) this.group.change({ cursor: null, active: null }); });
    c.addEventListener('blur', () => this.group.change({ cursor: null, active: null }));
    c.addEventListener('dblclick', () => this.group.change({ range: null }));
    c.addEventListener('keydown', (e) => this.key(e));
  }

  key(e) {
    const { x } = this.ends ?? {};
    if (!x) return;
    const g = this.group;
    const at = g.cursor ?? x[0];
    const step = (x[1] - x[0]) / 50;
    const half = (x[1] - x[0]) / 4;
    if (e.key === 'ArrowLeft') g.change({ cursor: Math.max(x[0], at - step), active: this });
    else if (e.key === 'ArrowRight') g.change({ cursor: Math.min(x[1], at + step), active: this });
    else if (e.key === '+') g.change({ range: [Math.max(x[0], at - half), Math.min(x[1], at + half)] });
    else if (e.key === 'Escape') g.change({ range: null, cursor: null });
    else return;
    e.preventDefault();
  }

  // set shows other curves.
  set(curves) {
    this.curves = curves;
    this.smoothed = null;
    this.draw();
  }

  toX(px) {
    const [a, b] = this.ends?.x ?? [0, 1];
    const width = this.canvas.clientWidth - this.left - room.right;
    return a + ((b - a) * Math.min(width, Math.max(0, px - this.left))) / width;
  }

  // scales finds the ends of both axes and returns functions from values to pixels.
  scales(pen, width, height, drawn) {
    const g = this.group;
    const x = g.range ?? extent(this.curves.map((c) => c.x)) ?? [0, 1];
    const fitted = drawn.some((c) => !c.outlier) ? drawn.filter((c) => !c.outlier) : drawn;
    // A zoom between two epochs contains no point, so the y axis also fits the lines where they enter and leave.
    const inside = fitted.map((c) => [...c.line.filter((_, i) => c.x[i] >= x[0] && c.x[i] <= x[1]), ...x.map((edge) => crossing(c, edge, g.log))]);
    const log = g.log && extent(inside, true) !== null;
    let y = extent(inside, log) ?? [0, 1];
    if (y[0] === y[1]) y = log ? [y[0] / 2, y[1] * 2] : [y[0] - (Math.abs(y[0]) || 1) / 10, y[1] + (Math.abs(y[1]) || 1) / 10];
    else if (!log) y = [y[0] - (y[1] - y[0]) / 30, y[1] + (y[1] - y[0]) / 30];
    this.ends = { x, y };
    const turn = log ? Math.log : (v) => v;
    const t = height - room.top - room.bottom;
    const yTicks = log ? logTicks(y[0], y[1]) : ticks(y[0], y[1], Math.max(2, t / 38));
    this.left = Math.max(room.left, ...yTicks.map((v) => Math.ceil(pen.measureText(short(v)).width) + gap + 1));
    const w = width - this.left - room.right;
    return {
      x: (v) => this.left + (w * (v - x[0])) / (x[1] - x[0] || 1),
      y: (v) => room.top + t - (t * (turn(v) - turn(y[0]))) / (turn(y[1]) - turn(y[0])),
      xTicks: ticks(x[0], x[1], Math.max(4, w / 60)),
      yTicks,
      log,
    };
  }

  // draw is called often; the browser draws once before it shows the next frame.
  draw() {
    this.waiting ??= requestAnimationFrame(() => { this.waiting = null; this.paint(); });
  }

  paint() {
    const [width, height] = [this.canvas.clientWidth, this.canvas.clientHeight];
    if (!width || !height) return;
    const dots = window.devicePixelRatio || 1;
    if (this.canvas.width !== Math.round(width * dots) || this.canvas.height !== Math.round(height * dots)) {
      this.canvas.width = Math.round(width * dots);
      this.canvas.height = Math.round(height * dots);
    }
    const pen = this.canvas.getContext('2d');
    pen.setTransform(dots, 0, 0, dots, 0, 0);
    pen.clearRect(0, 0, width, height);
    if (this.smoothed?.weight !== this.group.smoothing) {
      const weight = this.group.smoothing;
      this.smoothed = { weight, curves: this.curves.map((c) => ({ ...c, line: c.exact ? c.y : smooth(c.y, weight) })) };
    }
    const drawn = this.smoothed.curves;
    const style = getComputedStyle(this.canvas);
    pen.font = `11px ${style.fontFamily}`;
    const to = this.scales(pen, width, height, drawn);
    this.axes(pen, to, width, height, style);
    pen.save();
    pen.beginPath();
    pen.rect(this.left, 0, width - this.left - room.right + 4, height - room.bottom + 2);
    pen.clip();
    for (const c of drawn) {
      if (c.line !== c.y) this.curve(pen, to, c, c.y, 0.22, 1);
      this.curve(pen, to, c, c.line, 1, 1.6);
    }
    pen.strokeStyle = style.getPropertyValue('--dim');
    pen.lineWidth = 1;
    pen.setLineDash([4, 3]);
    pen.beginPath();
    for (const { x } of this.moments) {
      pen.moveTo(to.x(x), room.top);
      pen.lineTo(to.x(x), height - room.bottom);
    }
    pen.stroke();
    pen.restore();
    this.point(pen, to, drawn, height, style);
    const last = drawn.map((c) => `${c.label} ${number(c.y.at(-1))}`).slice(0, 6).join(', ');
    this.canvas.setAttribute('aria-label', `${this.title}: ${last || 'no values yet'}`);
    this.canvas.setAttribute('aria-description', `axis from ${number(this.ends.y[0])} to ${number(this.ends.y[1])}`);
  }

  axes(pen, to, width, height, style) {
    pen.lineWidth = 1;
    pen.strokeStyle = style.getPropertyValue('--line');
    pen.fillStyle = style.getPropertyValue('--dim');
    pen.textAlign = 'right';
    pen.textBaseline = 'middle';
    for (const v of to.yTicks) {
      const y = Math.round(to.y(v)) + 0.5;
      pen.beginPath();
      pen.moveTo(this.left, y);
      pen.lineTo(width - room.right, y);
      pen.stroke();
      pen.fillText(short(v), this.left - gap, y);
    }
    pen.textAlign = 'center';
    pen.textBaseline = 'alphabetic';
    for (const v of to.xTicks) pen.fillText(short(v), Math.min(to.x(v), width - pen.measureText(short(v)).width / 2 - 1), height - 5);
  }

  curve(pen, to, c, values, alpha, thick) {
    pen.globalAlpha = alpha;
    pen.strokeStyle = pen.fillStyle = c.color;
    pen.lineWidth = thick;
    pen.lineJoin = 'round';
    pen.beginPath();
    let down = false;
    const spots = [];
    values.forEach((v, i) => {
      if (v === null || !Number.isFinite(v) || (to.log && v <= 0)) { down = false; return; }
      const [x, y] = [to.x(c.x[i]), Math.max(-far, Math.min(far, to.y(v)))];
      if (down) pen.lineTo(x, y);
      else pen.moveTo(x, y);
      down = true;
      if (c.marks || values.length === 1) spots.push([x, y]);
    });
    pen.stroke();
    for (const [x, y] of spots) {
      pen.beginPath();
      pen.arc(x, y, 2.6, 0, 7);
      pen.fill();
    }
    pen.globalAlpha = 1;
  }

  // point shows the cursor, the values there, and what a drag selects.
  point(pen, to, drawn, height, style) {
    const { cursor, active } = this.group;
    this.tip.hidden = cursor === null || active !== this;
    if (this.drag) {
      pen.fillStyle = style.getPropertyValue('--accent');
      pen.globalAlpha = 0.15;
      pen.fillRect(this.drag[0], room.top, this.drag[1] - this.drag[0], height - room.top - room.bottom);
      pen.globalAlpha = 1;
    }
    if (cursor === null) return;
    const x = to.x(cursor);
    pen.strokeStyle = style.getPropertyValue('--dim');
    pen.beginPath();
    pen.moveTo(x, room.top);
    pen.lineTo(x, height - room.bottom);
    pen.stroke();
    if (this.tip.hidden) return;
    const reached = drawn.filter((c) => x >= to.x(c.x[0]) - gap && x <= to.x(c.x.at(-1)) + gap);
    const rows = reached.map((c) => ({ c, i: nearest(c.x, cursor) })).map(({ c, i }) => ({ c, at: c.x[i], v: c.line[i], raw: c.line === c.y ? null : c.y[i] })).filter(({ v }) => v !== null && v !== undefined);
    const place = (v) => `${this.unit} ${number(this.unit === 'step' ? Math.round(v) : v)}`;
    const label = (c, at) => (place(at) !== place(cursor) && (c.marks || cursor > c.x.at(-1)) ? `${c.label} at ${place(at)}` : c.label);
    rows.sort((a, b) => b.v - a.v);
    this.tip.replaceChildren(h('b', {}, place(cursor)),
      ...rows.slice(0, 12).map(({ c, at, v, raw }) => h('div', { color: c.color }, h('i'), h('span', {}, label(c, at)), h('output', {}, number(v)), raw === null ? null : h('small', { title: 'not smoothed' }, number(raw)))),
      ...this.moments.filter((m) => Math.abs(to.x(m.x) - x) <= gap).slice(-3).map((m) => h('p', {}, m.text)));
    const edge = this.canvas.getBoundingClientRect().left; // the tip stays inside the window, beside the cursor
    const width = this.tip.offsetWidth;
    const right = edge + x + width + 20 < document.documentElement.clientWidth;
    this.tip.style.left = `${right ? x + 12 : Math.max(x - width - 12, 4 - edge)}px`;
  }
}
