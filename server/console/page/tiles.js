// The totals of the cluster, with their course over the last minute.

import { html, svg } from './dom.js';
import { count, delay, latency, percent, plural, size, stall, sum } from './format.js';

const period = 60_000; // milliseconds
let history = [];

const total = (o, field) => sum(o.members, (m) => m.figures?.[field]);

// Adds the totals of an overview to the history.
export function remember(o) {
  const at = performance.now();
  history = history.filter((point) => at - point.at < period);
  history.push({
    at,
    requests: total(o, 'reads_a_second') + total(o, 'writes_a_second'),
    p50: latency(o.members, 0.5),
    p99: latency(o.members, 0.99),
    living: sum(o.members, (m) => (m.state === 'alive' ? m.share : 0)) / (sum(o.members, (m) => m.share) || 1),
    hints: sum(o.members, (m) => m.owed),
    stored: total(o, 'disk_stored'),
  });
}

function sparkline(field) {
  const start = history[0].at;
  const span = history.at(-1).at - start || 1;
  const peak = Math.max(...history.map((point) => point[field])) || 1;
  const points = history.map((p) => `${((100 * (p.at - start)) / span).toFixed(1)},${(29 - (26 * p[field]) / peak).toFixed(1)}`).join(' ');
  return svg('svg', { viewBox: '0 0 100 30', preserveAspectRatio: 'none', 'aria-hidden': true },
    history.length > 1 && [svg('polygon', { points: `0,30 ${points} 100,30` }), svg('polyline', { points })]);
}

const tile = (field, title, format, tone, note) =>
  html('div', { id: `total-${field}`, class: `card tile ${tone}` },
    html('h2', {}, title), html('strong', {}, format(history.at(-1)[field])), html('small', {}, note), sparkline(field));

export function tiles(o) {
  const down = (i) => o.members[i].state !== 'alive';
  const short = o.table.filter((replicas) => replicas.some(down)).length;
  const lost = o.table.filter((replicas) => replicas.every(down)).length;
  const owed = o.members.filter((m) => m.owed > 0).length;
  const waited = stall(o.members);
  const met = total(o, 'sibling_reads_a_second');
  const siblings = met > 0 ? ` · ${count(Math.ceil(met))} with siblings` : '';
  let replicas = ['good', `of ${plural(o.partitions, 'partition')}`];
  if (short) replicas = ['warning', `fewer in ${plural(short, 'partition')}`];
  if (lost) replicas = ['critical', `none in ${plural(lost, 'partition')}`];
  return [
    tile('requests', 'Requests a second', count, 'c0', `${count(total(o, 'reads_a_second'))} reads · ${count(total(o, 'writes_a_second'))} writes${siblings}`),
    tile('p50', 'Latency, p50', delay, 'c3', 'as clients see it'),
    tile('p99', 'Latency, p99', delay, waited ? 'warning' : 'c4',
      html('a', { href: '#', 'data-guide': 'slow.md#when-it-is-slow' }, waited ? `No reply for ${waited}` : 'Find the cause')),
    tile('living', 'Replicas alive', percent, ...replicas),
    tile('hints', 'Hints', count, owed ? 'warning' : 'c1', owed ? `missed writes of ${plural(owed, 'node')}` : 'no missed write is waiting'),
    tile('stored', 'On disk', size, 'c2', `${size(total(o, 'disk_free'))} free`),
  ];
}
