// The form that tries a change, and its plan.

import { get } from './api.js';
import { $, bar, html, render, table } from './dom.js';
import { byText, percent, size } from './format.js';

const form = $('#change');

function replication(text) {
  if (!text.includes('=')) return { n: Number(text) };
  const pairs = text.split(',').map((pair) => pair.split('='));
  return { per_dc: Object.fromEntries(pairs.map(([dc, n]) => [dc.trim(), Number(n)])) };
}

// The kinds of changes: the fields that each needs, and the admin.Change made of their values.
const kinds = {
  weight: { fields: ['node', 'weight'], change: (v) => ({ weight: [{ node: v.node, weight: Number(v.weight) }] }) },
  decommission: { fields: ['node'], change: (v) => ({ decommission: [v.node] }) },
  remove: { fields: ['node'], change: (v) => ({ remove: [v.node] }) },
  replace: { fields: ['node', 'successor'], change: (v) => ({ replace: [{ old: v.node, new: v.successor }] }) },
  replication: { fields: ['replicas'], change: (v) => ({ replication: replication(v.replicas) }) },
  commit: { fields: [], change: () => ({ commit: true }) },
};

function showFields() {
  for (const name of ['node', 'successor', 'weight', 'replicas']) {
    const field = form.elements[name];
    field.disabled = field.parentElement.hidden = !kinds[form.elements.kind.value].fields.includes(name);
  }
}

let offered = {}; // the overview whose members the form has
let plannedEpoch = Infinity; // of the ring from which the shown plan starts

// Keeps the form and its plan in step with the ring of an overview.
export function followRing(o) {
  offerMembers(o);
  if (o.epoch > plannedEpoch) showPlan(html('p', { class: 'muted' }, 'The ring has changed since this plan. Show the plan again to see what is left.'));
}

function showPlan(content, epoch = Infinity) {
  plannedEpoch = epoch;
  render($('#plan'), content);
}

function offerMembers(o) {
  if (o.table === offered.table) return;
  offered = o;
  const ambiguous = (m) => m.name.includes('=') || o.members.some((other) => other !== m && other.name === m.name);
  for (const select of [form.elements.node, form.elements.successor]) {
    const chosen = select.value;
    select.replaceChildren(...o.placed.map((m) => {
      const value = ambiguous(m) ? m.id : m.name;
      return new Option(m.name, value, false, value === chosen);
    }));
  }
}

function plan(trial) {
  const summary = html('ul', { class: 'muted' }, trial.summary.map((line) => html('li', {}, line)));
  if (!trial.changes) return summary;
  const difference = (n) => Math.abs(n.after - n.before);
  const share = (partitions) => percent(partitions / trial.partitions);
  const largest = Math.max(...trial.nodes.map((n) => n.after));
  const rows = trial.nodes.sort((a, b) => difference(b) - difference(a) || byText(a.name, b.name)).map((n) => ({
    cells: [html('strong', {}, n.name), n.state, `${n.before} → ${n.after}`,
      [`${share(n.before)} → ${share(n.after)}`, bar(n.after / largest)], size(n.in_bytes), size(n.out_bytes)],
  }));
  return [
    html('div', { class: 'scroll info' }, table(['Node', 'State', 'Partitions', 'Share', 'Receives', 'Sends'], rows)),
    summary,
    html('p', {}, `Nothing has moved. To do it, run this on the machine of ${offered.self}:`),
    html('div', { class: 'command' }, html('code', {}, trial.command), html('button', { type: 'button' }, 'Copy')),
  ];
}

let attempt = 0; // counts edits and requests, so that a late plan does not stand under another form

form.addEventListener('input', () => {
  attempt++;
  showFields();
  showPlan();
});

form.addEventListener('submit', async (event) => {
  event.preventDefault();
  const values = Object.fromEntries(new FormData(form));
  const query = new URLSearchParams({ change: JSON.stringify(kinds[values.kind].change(values)) });
  const mine = ++attempt;
  showPlan(html('p', { class: 'muted' }, 'Planning…'));
  try {
    const trial = await (await get(`v1/overview/plan?${query}`)).json();
    if (mine === attempt) showPlan(plan(trial), trial.epoch);
  } catch (error) {
    if (mine === attempt) showPlan(html('p', { class: 'problem critical' }, error.message));
  }
});

$('#plan').addEventListener('click', async ({ target }) => {
  if (!target.matches('button')) return;
  const command = target.previousElementSibling;
  getSelection().selectAllChildren(command);
  try {
    await navigator.clipboard.writeText(command.textContent);
    render(target, 'Copied');
  } catch {
    render(target, 'Selected'); // browsers offer the clipboard only with TLS or on localhost
  }
});

showFields();
