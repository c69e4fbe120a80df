// The totals of the cluster, with their course over the last minute. A total names the members that it lacks.

import { html, svg } from './dom.js';
import { count, delay, latency, missing, names, percent, plural, served, servesNothing, size, stall, sum, total } from './format.js';

const period = 60_000; // milliseconds
const shownCodes = 2; // of errors
let history = [];

// The error codes with their rates, the most frequent first.
function errorsOf(o) {
  const rates = new Map();
  for (const [code, rate] of o.members.flatMap((m) => Object.entries(m.figures?.errors_a_second ?? {}))) {
    rates.set(code, (rates.get(code) ?? 0) + rate);
  }
  return [...rates].sort((a, b) => b[1] - a[1]);
}

// The number of keys, if the missing members have as many for their shares as the others; null if none has counted.
function keysOf(o) {
  const share = sum(o.members, (m) => (m.figures?.keys === undefined ? 0 : m.share));
  return share > 0 ? total(o, 'keys') / share : null;
}

// Adds the totals of an overview to the history. A total that is not known is null.
export function remember(o) {
  const at = performance.now();
  const lookups = total(o, 'hits_a_second') + total(o, 'misses_a_second');
  const isStopped = servesNothing(o);
  history = history.filter((point) => at - point.at < period);
  history.push({
    at,
    requests: served(o),
    errors: sum(errorsOf(o), ([, rate]) => rate),
    p50: isStopped ? null : latency(o.members, 0.5),
    p99: isStopped ? null : latency(o.members, 0.99),
    hits: lookups > 0 ? total(o, 'hits_a_second') / lookups : null,
    living: sum(o.members, (m) => (m.state === 'alive' ? m.share : 0)) / (sum(o.members, (m) => m.share) || 1),
    keys: keysOf(o),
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

// caveats are lines that say what the figure lacks.
function tile(field, title, format, tone, note, ...caveats) {
  const value = history.at(-1)[field];
  return html('div', { id: `total-${field}`, class: `card tile ${tone}` },
    html('h2', {}, title), html('strong', {}, value === null ? '–' : format(value)), html('small', {}, note),
    caveats.map((text) => text && html('small', { class: 'caveat warning' }, text)), sparkline(field));
}

const without = (members) => members.length > 0 && `no figure from ${names(members)}`;

// A rate above 0 never shows as 0.
const rate = (n) => count(n > 0 ? Math.max(n, 1) : 0);

// The tiles of what clients get.
function trafficTiles(o) {
  const silent = without(missing(o));
  const failing = total(o, 'failures_a_second') > 0;
  const stopped = servesNothing(o);
  const met = total(o, 'sibling_reads_a_second');
  const others = total(o, 'others_a_second');
  const kinds = [`${rate(total(o, 'reads_a_second'))} reads`, `${rate(total(o, 'writes_a_second'))} writes`,
    others > 0 && `${rate(others)} others`, met > 0 && `${rate(met)} with siblings`].filter(Boolean).join(' · ');
  const codes = errorsOf(o).slice(0, shownCodes).map(([code, n]) => `${rate(n)} ${code}`).join(' · ');
  const noErrors = silent ? 'none is reported' : 'no reply is an error';
  const timed = failing ? 'refusals do not count' : 'in the server, without the network';
  const waited = stall(o.members);
  return [
    tile('requests', 'Requests a second', rate, stopped ? 'critical' : 'c0', stopped ? (failing ? 'every request fails' : 'no request is served') : kinds, silent),
    tile('errors', 'Errors a second', rate, failing ? 'critical' : 'c7',
      codes ? html('a', { href: '#', 'data-guide': 'errors.md#errors-and-timeouts' }, codes) : noErrors, silent),
    tile('p50', 'Latency, p50', delay, 'c3', stopped ? 'no request is served' : timed, silent),
    tile('p99', 'Latency, p99', delay, waited ? 'warning' : 'c4',
      html('a', { href: '#', 'data-guide': 'monitoring.md#when-it-is-slow' }, waited ? `No reply for ${waited}` : 'Find the cause'), silent),
    tile('hits', 'Hit rate', percent, 'c5', `${rate(total(o, 'hits_a_second'))} hits · ${rate(total(o, 'misses_a_second'))} misses`, silent),
  ];
}

// The tone and the note of the tile of replicas.
function margin(o) {
  const { lost, tight, hangs_on_one: hangsOnOne } = o.quorums;
  const short = o.table.filter((replicas) => replicas.some((i) => o.members[i].state !== 'alive')).length;
  const tone = short > 0 ? 'warning' : 'info';
  if (o.epoch === 0) return ['warning', 'not in a ring yet'];
  if (lost === o.partitions) return ['critical', 'no partition has a quorum'];
  if (lost > 0) return ['critical', `no quorum in ${count(lost)} of ${plural(o.partitions, 'partition')}`];
  if (hangsOnOne) return [tone, `one ${short > 0 ? 'more ' : ''}failure would stop the cluster`];
  if (tight > 0) return [tone, `${plural(tight, 'partition')} can lose no further node`];
  if (short > 0) return [tone, `fewer in ${plural(short, 'partition')}`];
  return ['good', `of ${plural(o.partitions, 'partition')}`];
}

// The note of the tile of keys. The fullest node is the first to evict.
function cacheState(o) {
  const caches = o.members.map((m) => m.figures).filter((f) => f?.cache_limit > 0);
  if (caches.length === 0) return 'in all databases';
  return `cache ${percent(Math.max(...caches.map((f) => (f.cache_bytes ?? 0) / f.cache_limit)))} full · ${count(total(o, 'evicted'))} evicted`;
}

// The tiles of what nodes store. A silent node may store any amount, so a sum without it is a lower bound.
function dataTiles(o) {
  const silent = without(missing(o));
  const uncounted = without(missing(o, 'keys'));
  const atLeast = (format) => (n) => (!silent ? format(n) : n > 0 ? `≥ ${format(n)}` : 'unknown');
  const owed = o.members.filter((m) => m.owed > 0).length;
  const noHints = silent ? 'none at the nodes that answer' : 'no missed write is waiting';
  const reserved = total(o, 'disk_reserved');
  return [
    tile('living', 'Replicas alive', percent, ...margin(o)),
    tile('keys', 'Keys', count, 'c6', cacheState(o), uncounted && `estimated: ${uncounted}`),
    tile('hints', 'Hints', atLeast(count), owed || silent ? 'warning' : 'c1', owed ? `missed writes of ${plural(owed, 'node')}` : noHints, silent),
    tile('stored', 'On disk', atLeast(size), 'c2', `${reserved > 0 ? `and ${size(reserved)} reserved · ` : ''}${size(total(o, 'disk_free'))} free`, silent),
  ];
}

export const tiles = (o) => [trafficTiles(o), dataTiles(o)];
