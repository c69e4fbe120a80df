// Draws the ring. From the outside in: the partitions, with one band for each position of their
// preference lists; the data centres; the racks with their nodes; and what flows between nodes.
// Angles are fractions of a turn, clockwise from the top.

import { svg } from './dom.js';
import { percent } from './format.js';

const radius = { bandsOut: 296, bandsIn: 254, centreLabel: 235, centre: 227, rackLabel: 210, rack: 204, hub: 56 };
const maxFlows = 60; // of each kind; more lines would hide each other
const letterWidth = 7.5;

const xy = (r, turn) => [r * Math.sin(2 * Math.PI * turn), -r * Math.cos(2 * Math.PI * turn)];
const point = (r, turn) => xy(r, turn).map((v) => v.toFixed(2)).join(' ');
const arc = (r, from, to) => `M${point(r, from)}A${r} ${r} 0 ${+(Math.abs(to - from) > 0.5)} ${+(to > from)} ${point(r, to)}`;
const circle = (r) => `${arc(r, 0, 0.5)}A${r} ${r} 0 0 1 ${point(r, 0)}Z`; // one arc cannot end where it begins

// Shortens a name to its end, where the names of nodes usually differ.
function fit(name, letters) {
  const all = [...name];
  return all.length <= letters ? name : `…${all.slice(1 - letters).join('')}`;
}

// Splits members into runs with the same key.
function runs(members, key) {
  const all = [];
  members.forEach((m, i) => (i > 0 && key(m) === key(members[i - 1]) ? all.at(-1).push(m) : all.push([m])));
  return all;
}

// Places the members on a circle, with gaps between racks and larger ones between data centres.
function layOut(members) {
  let length = 0;
  const offsets = members.map((m, i) => {
    const before = members.at(i - 1);
    return (length += before.dc !== m.dc ? 2 : before.rack !== m.rack ? 1.5 : 1);
  });
  const step = 1 / length;
  const dot = Math.min(29, 500 * step);
  const padding = Math.min(6, dot / 2);
  const turns = new Map(members.map((m, i) => [m, 0.5 + (offsets[i] - offsets[0] / 2) * step]));
  return { step, dot, padding, orbit: radius.rack - dot - padding, turn: (m) => turns.get(m) };
}

let bands = {}; // the paths of the last table, by member index

function bandsOf({ table, members }) {
  if (bands.table === table) return bands;
  const width = (radius.bandsOut - radius.bandsIn) / Math.max(1, ...table.map((replicas) => replicas.length));
  const gap = table.length > 1 && table.length <= 512 ? Math.min(0.12, 0.003 * table.length) : 0; // in partitions
  const paths = members.map(() => '');
  table.forEach((replicas, p) => replicas.forEach((member, position) => {
    const r = radius.bandsOut - (position + 0.5) * width;
    paths[member] += table.length === 1 ? circle(r) : arc(r, (p + gap) / table.length, (p + 1 - gap) / table.length);
  }));
  return (bands = { table, paths, width: 0.84 * width });
}

// Text along the circle, upright in both halves. It is left out if the span has no room.
function label(id, kind, text, r, middle, span) {
  const letters = Math.floor((2 * Math.PI * r * Math.min(span, 0.3)) / letterWidth);
  const path = xy(r, middle)[1] > 1 ? arc(r + 8, middle + 0.2, middle - 0.2) : arc(r, middle - 0.2, middle + 0.2);
  return letters >= 3 && [
    svg('path', { id, d: path }),
    svg('text', { class: kind }, svg('textPath', { href: `#${id}`, startOffset: '50%' }, fit(text, letters))),
  ];
}

function places(members, { step, dot, padding, orbit, turn }) {
  const ends = (run) => [turn(run[0]), turn(run.at(-1))];
  const centres = runs(members, (m) => m.dc).map((run, i) => {
    const [from, to] = ends(run);
    return [
      svg('path', { class: 'centre', d: arc(radius.centre, from - 0.48 * step, to + 0.48 * step) }),
      label(`centre-${i}`, 'centre-name', run[0].dc, radius.centreLabel, (from + to) / 2, to - from + step),
    ];
  });
  const racks = runs(members, (m) => JSON.stringify([m.dc, m.rack])).map((run, i) => {
    const [from, to] = ends(run);
    return [
      svg('path', { class: 'rack', 'stroke-width': 2 * (dot + padding), d: arc(orbit, from, to + 0.0001) }),
      label(`rack-${i}`, 'rack-name', run[0].rack, radius.rackLabel, (from + to) / 2, to - from + step),
    ];
  });
  return [centres, racks];
}

function flows(o, { orbit, turn }) {
  const byID = new Map(o.members.map((m) => [m.id, m]));
  const hints = o.members.flatMap((m) => Object.keys(m.figures?.hints ?? {}).map((id) => [m, byID.get(id)]));
  const moves = o.moves.map((move) => [o.members[move.from], o.members[move.to]]);
  const draw = (pairs, tone) => pairs.filter(([from, to]) => from && to).slice(0, maxFlows).map(([from, to]) =>
    svg('path', {
      class: `flow ${tone} ${to.state === 'alive' && !o.paused ? 'running' : ''}`,
      d: `M${point(orbit, turn(from))}C${point(0.7 * orbit, turn(from))} ${point(0.7 * orbit, turn(to))} ${point(orbit, turn(to))}`,
    }));
  return [draw(hints, 'warning'), draw(moves, 'info')];
}

function hub(o, chosen) {
  const lines = chosen
    ? [['name', -10, fit(chosen.name, 12)], ['note', 9, chosen.state], ['note', 26, `share ${percent(chosen.share)}`]]
    : [['figure', 4, `${o.members.filter((m) => m.state === 'alive').length}/${o.members.length}`], ['note', 24, 'alive']];
  return [svg('circle', { r: radius.hub }), lines.map(([kind, y, text]) => svg('text', { class: kind, y }, text))];
}

export function ring(o, selected) {
  const layout = layOut(o.placed);
  const { paths, width } = bandsOf(o);
  const chosen = o.members.find((m) => m.id === selected);
  const tone = (m) => `${m.state === 'alive' ? m.colour : m.state} ${chosen && m !== chosen ? 'faded' : ''}`;
  const node = (m) =>
    svg('g', { class: `node ${m.role} ${tone(m)}`, 'data-member': m.id, transform: `translate(${point(layout.orbit, layout.turn(m))})` },
      svg('title', {}, `${m.name}: ${m.state}, ${m.dc}, ${m.rack}`),
      svg('circle', { r: layout.dot, 'stroke-width': Math.min(3, layout.dot / 2) }),
      layout.dot >= 15 && svg('text', { y: 5 }, fit(m.name, Math.floor(layout.dot / 4.8))));
  return [
    svg('g', { 'stroke-width': width }, o.members.map((m, i) => svg('path', { class: `band ${tone(m)}`, d: paths[i] }))),
    svg('g', {}, places(o.placed, layout)),
    svg('g', { 'stroke-width': o.members.length > 20 ? 1 : 2.5 }, flows(o, layout)),
    svg('g', { class: 'hub' }, hub(o, chosen)),
    svg('g', {}, o.placed.map(node)),
  ];
}
