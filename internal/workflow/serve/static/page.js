// The page to try a model: a form made from its inputs, or a chat.
import { h, number } from './dom.js';

const main = document.getElementById('main');
let token = '';

// call sends a request and returns its response, or throws the server's error.
async function call(path, body, signal) {
  const headers = token ? { Authorization: `Bearer ${token}` } : {};
  const response = await fetch(path, { method: body === undefined ? 'GET' : 'POST', body, headers, signal });
  if (response.ok) return response;
  const { error } = await response.json().catch(() => ({ error: response.statusText }));
  throw Object.assign(new Error(error.message ?? error), { status: response.status });
}

const problem = (error) => h('p', { className: 'error', role: 'alert' }, error.message);

// form returns a card that calls submit, and shows its error.
function form(fields, action, submit, ...buttons) {
  const button = h('button', { className: 'main' }, action);
  const message = h('div');
  const onsubmit = async (event) => {
    event.preventDefault();
    if (button.disabled) return;
    button.disabled = true;
    message.replaceChildren();
    try {
      await submit();
    } catch (error) {
      if (error.name !== 'AbortError') message.replaceChildren(problem(error));
    }
    button.disabled = false;
  };
  return h('form', { className: 'card', onsubmit }, h('div', { className: 'fields' }, fields), h('div', { className: 'controls' }, button, buttons), message);
}

const dataURL = (file) => new Promise((resolve, reject) => {
  const reader = Object.assign(new FileReader(), { onload: () => resolve(reader.result), onerror: () => reject(reader.error) });
  reader.readAsDataURL(file);
});

// field returns the label of an input column, and a function that reads its value.
function field({ name, type, categories, range, shape }, index) {
  if (shape) {
    const input = h('textarea', { name, rows: 3, required: true, placeholder: `a JSON list of ${shape.join(' × ')} numbers` });
    return { name, read: () => JSON.parse(input.value), label: h('label', {}, name, input) };
  }
  if (type === 'image') {
    const preview = h('img', { alt: '', hidden: true });
    const read = async () => (input.files[0] ? dataURL(input.files[0]) : null);
    const onchange = async () => {
      preview.hidden = !input.files[0];
      if (input.files[0]) preview.src = await read();
    };
    const input = h('input', { type: 'file', accept: 'image/*', name, onchange });
    return { name, read, label: h('label', {}, name, input, preview) };
  }
  const placeholder = range ? `${number(range[0])} to ${number(range[1])}` : { date: '2024-01-31' }[type];
  const input = type === 'text' ? h('textarea', { name, rows: 3 }) : h('input', { name, placeholder, autocomplete: 'off' });
  const choices = categories && h('datalist', { id: `choices-${index}` }, categories.map((value) => h('option', { value })));
  if (choices) input.setAttribute('list', choices.id);
  return { name, read: () => (input.value === '' ? null : input.value), label: h('label', {}, name, input, choices) };
}

function bars(classes) {
  return h('table', { className: 'plain dense' }, classes.map((c) => {
    const bar = h('i');
    bar.style.setProperty('--part', c.probability);
    return h('tr', {}, h('td', { className: 'clip' }, c.class), h('td', { className: 'number' }, `${(100 * c.probability).toFixed(1)} %`), h('td', { className: 'bar' }, bar));
  }));
}

const table = (rows) => h('div', { className: 'tall' }, h('table', { className: 'plain dense' }, rows.map((row) => h('tr', {}, row.map((cell) => h('td', {}, cell))))));

// forecast shows a row for each step of each series.
const forecast = (steps) => table(steps.map((p) => [...Object.values(p.series ?? {}), p.time ?? `step ${p.step}`,
  ...Object.entries(p.forecast ?? {}).map(([column, f]) => `${column} ${number(f.value)}${f.mean === undefined ? '' : `, mean ${number(f.mean)}`}`)]));

// unusual returns the bar of a column that makes a row unusual.
const unusual = ({ name, fraction, expected }) => ({ probability: fraction,
  class: expected === undefined ? name : `${name}, expected ${typeof expected === 'number' ? number(expected) : expected}` });

// output shows what one output predicts.
function output(p) {
  if (p.entities?.length === 0) return h('p', { className: 'value' }, 'no entity');
  if (p.words) return bars((p.entities ?? p.words).map((s) => ({ class: `${s.text}: ${s.tag}`, probability: s.probability })));
  if (p.items) return bars(p.items.map((i) => ({ class: i.item, probability: i.score })));
  if (p.columns) return h('div', {}, h('p', { className: 'value' }, `score ${number(p.score)}`), bars(p.columns.map(unusual)));
  if (p.classes) return bars(p.classes);
  if (p.labels) return p.labels.length ? bars(p.labels) : h('p', { className: 'value' }, 'no label');
  const values = p.values ?? [];
  if (p.quantiles) return table(values.map((v, i) => [`quantile ${p.quantiles[i % p.quantiles.length]}`, number(v)]));
  const more = values.length > 24 ? ` … (${values.length} numbers)` : '';
  return h('p', { className: values.length > 4 ? '' : 'value' }, values.slice(0, 24).map(number).join(', ') + more);
}

function predictor(model) {
  const result = h('section', { id: 'result', className: 'card', 'aria-live': 'polite' });
  const rows = h('textarea', { name: 'rows', rows: 12, required: true, defaultValue: `${model.inputs.map((c) => c.name).join(',')}\n` });
  const fields = model.kind === 'series' ? [] : model.inputs.map(field);
  const body = async () => (model.kind === 'series' ? rows.value
    : JSON.stringify([Object.fromEntries(await Promise.all(fields.map(async (f) => [f.name, await f.read()])))]));
  const submit = async () => {
    result.replaceChildren();
    const answer = await (await call('predict?top=5', await body())).json();
    const last = answer.predictions.at(-1);
    if (!last) throw new Error('There is no record to predict.');
    showHash(answer.weights_sha256);
    result.append(
      ...Object.entries(last.outputs ?? { Prediction: last }).flatMap(([name, p]) => [h('h2', {}, name), p.forecast ? forecast(answer.predictions) : output(p)]),
      ...(answer.warnings ?? []).map((text) => h('p', { className: 'warning' }, text)),
      h('details', {}, h('summary', {}, 'JSON'), h('pre', {}, JSON.stringify(answer, null, 2))));
  };
  return [form(model.kind === 'series' ? h('label', {}, 'Rows of the series, as CSV', rows) : fields.map((f) => f.label), 'Predict', submit), result];
}

// events yields the server-sent events of a response.
async function* events(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = '', part = await reader.read(); !part.done; part = await reader.read()) {
    const all = (rest + part.value).split('\n\n');
    rest = all.pop();
    for (const event of all) if (event !== 'data: [DONE]') yield JSON.parse(event.slice('data: '.length));
  }
}

// writer is a chat, or for a model without a chat template a text that it continues.
function writer(model) {
  const result = h('section', { id: 'result', className: 'card', role: 'log' });
  const onkeydown = (event) => {
    if (event.key !== 'Enter' || event.shiftKey || event.isComposing || !model.chat) return;
    event.preventDefault();
    prompt.form.requestSubmit();
  };
  const prompt = h('textarea', { name: 'prompt', rows: 3, required: model.chat, onkeydown });
  const temperature = h('input', { name: 'temperature', type: 'number', min: 0, step: 'any', value: 0.8 });
  const length = h('input', { name: 'max_tokens', type: 'number', min: 1, value: 500 });
  let messages = [];
  let running = new AbortController();
  const submit = async () => {
    const question = { role: 'user', content: prompt.value };
    const request = { stream: true, temperature: Number(temperature.value), max_tokens: Number(length.value) };
    running = new AbortController();
    const response = await (model.chat ? call('v1/chat/completions', JSON.stringify({ ...request, messages: [...messages, question] }), running.signal)
      : call('v1/completions', JSON.stringify({ ...request, prompt: question.content }), running.signal));
    const answer = { role: 'assistant', content: '' };
    const turn = h('p', { className: 'turn assistant' });
    if (model.chat) {
      messages.push(question, answer);
      result.append(h('p', { className: 'turn user' }, question.content), turn);
      prompt.value = '';
    } else {
      turn.append(h('b', {}, question.content));
      result.replaceChildren(turn);
    }
    for await (const event of events(response)) {
      if (event.error) throw new Error(event.error.message);
      const text = event.choices[0].delta?.content ?? event.choices[0].text;
      answer.content += text;
      turn.append(text);
      showHash(event.system_fingerprint);
    }
  };
  const clear = () => { running.abort(); messages = []; result.replaceChildren(); };
  const fields = [h('label', {}, model.chat ? 'Message' : 'Prompt', prompt), h('label', {}, 'Temperature', temperature), h('label', {}, 'Maximum tokens', length)];
  return [result, form(fields, model.chat ? 'Send' : 'Continue', submit,
    h('button', { type: 'button', onclick: () => running.abort() }, 'Stop'), h('button', { type: 'button', onclick: clear }, 'Clear'))];
}

function showHash(hash) {
  Object.assign(document.getElementById('hash'), { textContent: `sha256 ${hash.slice(0, 12)}`, title: hash });
}

const show = (...cards) => main.replaceChildren(h('div', { className: 'stack' }, cards));

async function open() {
  const model = await (await call('model')).json();
  document.title = `${model.model} · lockstep`;
  document.getElementById('name').textContent = model.model;
  showHash(model.weights_sha256);
  show(model.kind === 'language' ? writer(model) : predictor(model));
}

open().catch((error) => {
  if (error.status !== 401) return show(problem(error));
  const input = h('input', { name: 'token', type: 'password', required: true });
  return show(form(h('label', {}, 'Token', input), 'Sign in', () => { token = input.value.trim(); return open(); }));
});
