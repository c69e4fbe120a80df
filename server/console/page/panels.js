// The lists of the page. Each is a function of the overview.

import { bar, html, table } from './dom.js';
import { clock, count, delay, duration, latency, missing, names, percent, plural, requests, served, servesNothing, size, stall, sum, total } from './format.js';
import { guideLink } from './guide.js';

const note = (text) => html('li', { class: 'muted' }, text);
const caveat = (o) => missing(o).length > 0 && html('li', { class: 'caveat warning' }, `No figures from ${names(missing(o))}.`);
const withheld = (o) => o.anonymous
  ? [html('a', { href: 'login' }, 'Log in'), ' as the user default to see the names of keys.']
  : 'Only users who may run SLOWLOG GET see the names of keys.';

const problem = (severity, title, cases, guide) =>
  html('li', { class: `problem ${severity}` },
    html('strong', {}, title), guide && guideLink(guide, 'What to do'), cases.map((text) => html('p', {}, text)));

export function problems(o) {
  if (o.problems.length === 0) return problem('good', 'No problems', ['All nodes are alive, and none reports a problem.']);
  return o.problems.map((p) => problem(p.severity, p.title, p.cases, p.guide));
}

export function work(o) {
  const left = sum(o.moves, (move) => move.count);
  const moved = total(o, 'moved');
  const moves = left ? `${plural(left, 'transfer')} left${o.paused ? ', paused' : ''}.` : 'No partition moves.';
  return [
    note(`${moves}${moved > 0 ? ` Moves have copied ${plural(moved, 'key')}.` : ''} Repair has compared ${plural(total(o, 'compared'), 'key')}; ${count(total(o, 'repaired'))} differed.`),
    caveat(o),
    o.work.map((w) => html('li', { class: 'job info' },
      guideLink(w.guide, w.title), html('b', {}, percent(w.done)), bar(w.done), html('small', {}, w.detail))),
  ];
}

export const events = (o) =>
  o.events.map((e) => html('li', { class: e.severity }, guideLink(e.guide, e.text), html('time', { datetime: e.at }, clock(e.at))));

// The lag of each data centre, and the line from the serving node to it.
export const centres = (o) =>
  table(['Data centre', 'Lag', 'Round trip', `Sent by ${o.self}`, 'Queued', 'Hints'], o.datacenters.map((dc) => ({ cells: [
    html('strong', {}, dc.name),
    dc.lag_seconds === null ? 'unknown' : `${(Math.ceil(10 * dc.lag_seconds) / 10).toFixed(1)} s`,
    dc.round_trip_seconds > 0 ? duration(dc.round_trip_seconds) : '–',
    size(dc.sent_bytes), size(dc.queued_bytes), size(dc.hint_bytes),
  ] })));

// The used memory of a node. Its tooltip has the parts, the largest first.
function memory(f) {
  const parts = Object.entries(f.memory).sort((a, b) => b[1] - a[1]);
  const title = parts.map(([use, bytes]) => `${use.replace('_', ' ')}: ${size(bytes)}`).join('\n');
  return html('span', { title }, size(sum(parts, ([, bytes]) => bytes)), html('small', {}, `of ${size(f.memory_budget)}`));
}

const failures = (f) => f.failures_a_second > 0 && html('small', { class: 'caveat critical' }, `${count(Math.max(f.failures_a_second, 1))} fail`);

// The members that match the filter. Those that are not alive come first.
export function nodes(o, filter, selected) {
  const words = filter.toLowerCase().split(/\s+/);
  const matches = (m) => words.every((word) => [m.name, m.address, m.dc, m.rack, m.state, m.role].join(' ').toLowerCase().includes(word));
  const shown = o.placed.filter(matches).sort((a, b) => (a.state === 'alive') - (b.state === 'alive'));
  if (shown.length === 0) return html('p', { class: 'muted' }, 'No node matches.');
  const busiest = Math.max(1, ...o.members.map((m) => served(o, [m])));
  const largest = Math.max(...o.members.map((m) => m.share));
  const silent = missing(o);
  const noHints = (m) => (silent.some((other) => other !== m) ? html('span', { class: 'muted' }, 'unknown') : '0');
  const cells = (m, f) => [
    [html('strong', { class: 'dotted' }, m.name), html('small', {}, m.address, f && ` · ${f.version}`)],
    [html('span', { class: `badge ${m.state}` }, m.state), m.role !== 'active' && html('span', { class: 'badge info' }, m.role),
      m.name === o.leader && html('span', { class: 'badge info' }, 'leader')],
    [m.dc, html('small', {}, m.rack)],
    [percent(m.share), bar(m.share / largest)],
    f ? [count(served(o, [m])), bar(served(o, [m]) / busiest), failures(f)] : html('span', { class: 'muted' }, 'no answer'),
    [servesNothing(o, [m]) ? '–' : delay(latency([m], 0.99)), stall([m]) && html('small', {}, `no reply for ${stall([m])}`)],
    f ? count(f.clients) : '–',
    f?.memory ? memory(f) : '–',
    f ? [size(f.disk_stored), html('small', {}, `${size(f.disk_free)} free`),
      f.cache_limit > 0 && html('small', {}, `cache ${percent((f.cache_bytes ?? 0) / f.cache_limit)} full · ${count(f.evicted ?? 0)} evicted`)] : '–',
    m.owed ? html('span', { class: 'badge warning' }, count(m.owed)) : noHints(m),
  ];
  return table(['Node', 'State', 'Place', 'Share', 'Requests/s', 'p99', 'Clients', 'Memory', 'Disk', 'Hints for it'], shown.map((m) => ({
    attributes: { class: m.state === 'alive' ? m.colour : m.state, 'data-member': m.id, 'aria-current': m.id === selected },
    cells: cells(m, m.figures),
  })));
}

const hotKey = (k, busiest) =>
  html('li', { class: k.refused ? 'critical' : 'c0' },
    html('code', {}, k.key), html('b', {}, `${count(requests(k))}/s`), bar(requests(k) / busiest),
    html('small', {}, `${count(k.reads_a_second)} reads · ${count(k.writes_a_second)} writes · database ${k.database}`, k.leader && ` · leader ${k.leader}`),
    k.refused && html('small', { class: 'caveat' }, 'No quorum: its writes are refused.'));

export function hotKeys(o) {
  if (o.withheld) return note(withheld(o));
  if (o.hot.length === 0) return [caveat(o), note('No key is much busier than others.')];
  const hasFailures = total(o, 'failures_a_second') > 0;
  return [caveat(o), hasFailures && html('li', { class: 'caveat critical' }, 'These rates include requests that fail.'),
    o.hot.map((k) => hotKey(k, requests(o.hot[0])))];
}

export function slowCommands(o) {
  if (o.withheld) return note(withheld(o));
  return [caveat(o), o.slow.length === 0 && note('No command took longer than server.slow_command.'), o.slow.map((s) => html('li', {},
    html('code', {}, `${s.command} ${s.key}`), html('b', {}, duration(s.seconds)),
    html('small', {}, s.run_seconds > 0 && `ran ${duration(s.run_seconds)}, waited ${duration(s.seconds - s.run_seconds)} · `,
      `${clock(s.at)} · on ${s.node} · from ${s.client}`)))];
}
