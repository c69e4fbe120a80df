// Formats figures.

const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const time = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });
const day = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short' });

export const count = (n) => whole.format(n);
export const plural = (n, thing) => `${count(n)} ${thing}${n === 1 ? '' : 's'}`;
export const percent = (part) => `${(100 * part).toFixed(part > 0 && part < 0.1 ? 1 : 0)}%`;
export const duration = (seconds) => (seconds < 1 ? `${(1000 * seconds).toFixed(1)} ms` : `${seconds.toFixed(2)} s`);
export const sum = (list, of) => list.reduce((total, item) => total + (of(item) ?? 0), 0);
export const requests = (figures) => (figures ? figures.reads_a_second + figures.writes_a_second : 0);

// Names some members in a line: "n1", "n1 and n2", or "5 nodes".
export const names = (members) => (members.length > 2 ? plural(members.length, 'node') : members.map((m) => m.name).sort(byText).join(' and '));

// The members that a total lacks: those that have not reported any figures, or not this field.
export const missing = (o, field = 'version') => o.members.filter((m) => m.role !== 'removed' && m.figures?.[field] === undefined);

// The sum of a field over the members that have reported it.
export const total = (o, field) => sum(o.members, (m) => m.figures?.[field]);

// Whether some members serve no key: their requests fail, or would fail. The replies that are left, such as PONG and
// QUEUED, make no rate or latency worth showing.
export function servesNothing(o, members = o.members) {
  const refuses = members.some((m) => m.figures?.failures_a_second > 0) || (o.epoch > 0 && o.quorums.lost === o.partitions);
  return refuses && sum(members, (m) => requests(m.figures)) === 0;
}

// The commands a second that some members serve, with or without keys.
export const served = (o, members = o.members) =>
  (servesNothing(o, members) ? 0 : sum(members, (m) => requests(m.figures) + (m.figures?.others_a_second ?? 0)));

// The time in seconds within which a part of the commands at some members had their replies; 0 without commands.
export function latency(members, part) {
  const counts = [];
  members.forEach((m) => m.figures?.latency?.forEach((n, i) => (counts[i] = (counts[i] ?? 0) + n)));
  let left = part * sum(counts, (n) => n);
  for (const [i, n] of counts.entries()) {
    if (n > 0 && left <= n) return (2 ** (i - 1) * (1 + left / n)) / 1e6;
    left -= n;
  }
  return 0;
}

// The age of the oldest request that has no reply at some members, or '' unless that is long enough to be a stall.
export function stall(members) {
  const least = 0.1; // seconds
  const age = Math.max(0, ...members.map((m) => m.figures?.oldest_request_seconds ?? 0));
  return age < least ? '' : duration(age);
}

export const delay = (seconds) => (seconds === 0 ? '–' : seconds < 0.001 ? `${count(1e6 * seconds)} µs` : duration(seconds));

// Orders names so that n2 comes before n10.
export const byText = new Intl.Collator('en', { numeric: true }).compare;

export function size(bytes) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  let unit = 0;
  for (; bytes >= 1024 && unit < units.length - 1; unit++) bytes /= 1024;
  return `${bytes.toFixed(unit === 0 || bytes >= 100 ? 0 : 1)} ${units[unit]}`;
}

// The time of day, with the date unless it is today.
export function clock(text) {
  const at = new Date(text);
  return day.format(at) === day.format() ? time.format(at) : `${day.format(at)} ${time.format(at)}`;
}
