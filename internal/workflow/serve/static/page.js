// The page to try a model: a form made from its inputs, or a chat.
import { datum, h } from './dom.js';
import { forecast, output } from './prediction.js';

const main = document.getElementById('main');
let token = '';
let model = null; // the server's latest description of its model

// noAnswer rethrows the browser's error for a failed connection with its likely cause.
function noAnswer(error) {
  throw error.name === 'AbortError' ? error : new Error('The server does not answer. Check that `lockstep serve` is still running, and try again.');
}

// call sends a request and returns its response, or throws the server's error.
async function call(path, body, signal) {
  const headers = token ? { Authorization: `Bearer ${token}` } : {};
  const response = await fetch(path, { method: body === undefined ? 'GET' : 'POST', body, headers, signal }).catch(noAnswer);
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
    document.getElementById('replaced')?.remove();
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
    const read = () => {
      try {
        return JSON.parse(input.value);
      } catch {
        throw new Error(`"${name}" must be ${input.placeholder}.`);
      }
    };
    return { name, read, label: h('label', {}, name, input) };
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
  const placeholder = range ? `${datum(range[0])} to ${datum(range[1])}` : { date: '2024-01-31' }[type];
  const input = type === 'text' ? h('textarea', { name, rows: 3 }) : h('input', { name, placeholder, autocomplete: 'off' });
  const choices = categories && h('datalist', { id: `choices-${index}` }, categories.map((value) => h('option', { value })));
  if (choices) input.setAttribute('list', choices.id);
  return { name, read: () => (input.value === '' ? null : input.value), label: h('label', {}, name, input, choices) };
}

function predictor() {
  const result = h('section', { id: 'result', className: 'card', 'aria-live': 'polite' });
  const rows = h('textarea', { name: 'rows', rows: 12, required: true, defaultValue: `${model.inputs.map((c) => c.name).join(',')}\n` });
  const fields = model.kind === 'series' ? [] : model.inputs.map(field);
  const body = async () => (model.kind === 'series' ? rows.value
    : JSON.stringify(Object.fromEntries(await Promise.all(fields.map(async (f) => [f.name, await f.read()])))));
  const submit = async () => {
    result.replaceChildren();
    if (await open()) return;
    const answer = await (await call('predict?top=5', await body())).json();
    const last = answer.predictions.at(-1);
    if (!last) throw new Error('There is no record to predict.');
    showHash(answer.weights_sha256);
    result.append(
      ...Object.entries(last.outputs ?? { Prediction: last }).flatMap(([name, p]) => [h('h2', {}, name), p.forecast ? forecast(answer.predictions) : output(p, model.thresholds)]),
      ...(answer.warnings ?? []).map((text) => h('p', { className: 'warning' }, text)),
      h('details', {}, h('summary', {}, 'JSON'), h('pre', {}, JSON.stringify(answer, null, 2))));
    result.scrollIntoView({ block: 'nearest' }); // A long form can fill the window.
  };
  return [form(model.kind === 'series' ? h('label', {}, 'Rows of the series, as CSV', rows) : fields.map((f) => f.label), 'Predict', submit), result];
}

// events yields the server-sent events of a response.
async function* events(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  const read = () => reader.read().catch(noAnswer);
  for (let rest = '', part = await read(); !part.done; part = await read()) {
    const all = (rest + part.value).split('\n\n');
    rest = all.pop();
    for (const event of all) if (event !== 'data: [DONE]') yield JSON.parse(event.slice('data: '.length));
  }
}

// writer is a chat, or for a model without a chat template a text that it continues.
function writer() {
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
    if (await open()) return;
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

// formKey is equal for models that have the same form.
const formKey = (m) => JSON.stringify([m.kind, m.chat, m.inputs]);

// open asks the server which model it has now, and shows the form for it unless that form is shown already. It reports
// whether it has replaced the form. Fields that are in both forms keep what the user has entered.
async function open() {
  const latest = await (await call('model')).json();
  const previous = model;
  model = latest;
  document.title = `${model.model} · lockstep`;
  document.getElementById('name').textContent = model.model;
  showHash(model.weights_sha256);

  if (previous && formKey(previous) === formKey(model)) {
    // A prediction must not pass for one of the new model, but a chat can go on.
    if (model.kind !== 'language' && JSON.stringify(previous) !== JSON.stringify(model)) document.getElementById('result').replaceChildren();
    return false;
  }

  const inputs = () => [...main.querySelectorAll('input, textarea')];
  const before = previous ? inputs() : [];
  const note = previous && h('p', { id: 'replaced', className: 'warning', role: 'status' }, 'The server has another model now. Check the fields, and send them again.');
  show(note, model.kind === 'language' ? writer() : predictor());
  for (const input of inputs()) {
    const old = before.find((e) => e.name === input.name && e.type === input.type);
    if (!old) continue;
    Object.assign(input, input.type === 'file' ? { files: old.files } : { value: old.value });
    input.dispatchEvent(new Event('change'));
  }
  return true;
}

// The user may have replaced the model in another window. If the request fails, the next submission reports that.
window.addEventListener('focus', () => { if (model) open().catch(() => {}); });

open().catch((error) => {
  if (error.status !== 401) return show(problem(error));
  const input = h('input', { name: 'token', type: 'password', required: true });
  return show(form(h('label', {}, 'Token', input), 'Sign in', () => { token = input.value.trim(); return open(); }));
});
