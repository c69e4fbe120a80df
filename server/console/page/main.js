// Polls the overview and shows it.

import { get } from './api.js';
import { showLive, showStale } from './connection.js';
import { $, render } from './dom.js';
import { byText, plural } from './format.js';
import './guide.js';
import { centres, events, hotKeys, nodes, problems, slowCommands, work } from './panels.js';
import { followRing } from './plan.js';
import { ring } from './ring.js';
import './theme.js';
import { remember, tiles } from './tiles.js';

const pollEvery = 400; // milliseconds, as pollTimeout
const pollTimeout = 3000;
const colours = 8; // the classes c0 to c7

let overview; // the last one
let selected; // ID of the member that the ring highlights

// Adds `placed`, the members by data centre, rack and name, and gives each a colour.
function arrange(o) {
  o.table ??= overview?.table ?? [];
  o.placed = [...o.members].sort((a, b) => byText(a.dc, b.dc) || byText(a.rack, b.rack) || byText(a.name, b.name));
  o.placed.forEach((member, i) => (member.colour = `c${i % colours}`));
  return o;
}

function showMembers() {
  if (!overview) return;
  render($('#ring'), ring(overview, selected));
  render($('#nodes'), nodes(overview, $('#filter').value, selected));
}

function show(o) {
  document.title = `${o.summary} · ${o.cluster}`;
  render($('#cluster'), o.cluster);
  render($('#summary'), o.summary);
  $('#summary').className = o.problems[0]?.severity ?? 'good';
  render($('#facts'), o.profile && `profile ${o.profile} · `, o.leader && `leader ${o.leader} · `,
    o.epoch > 0 && `${plural(o.partitions, 'partition')} · replicas: ${o.replicas} · ring epoch ${o.epoch} · `, (o.backups ?? []).map((line) => `${line} · `).join(''), `as seen by ${o.self}`);
  $('#outlook').hidden = !o.outlook;
  render($('#outlook'), o.outlook);
  render($('#tiles'), tiles(o));
  render($('#problems'), problems(o));
  $('#centres-card').hidden = !o.datacenters;
  render($('#centres'), o.datacenters && centres(o));
  render($('#work'), work(o));
  render($('#events'), events(o));
  render($('#hot'), hotKeys(o));
  render($('#slow'), slowCommands(o));
  showMembers();
  followRing(o);
}

// Asks for an overview. knownEpoch is that of the table which the page has, or 0.
async function poll(knownEpoch) {
  if (!document.hidden || !overview) {
    try {
      overview = arrange(await (await get(`v1/overview?epoch=${knownEpoch}`, pollTimeout)).json());
      knownEpoch = overview.epoch;
      remember(overview);
      show(overview);
      showLive();
    } catch (error) {
      knownEpoch = 0; // another cluster may answer next
      showStale(error, overview);
      if (error.status === 401) {
        location.assign('login'); // the browser's dialog waits there for as long as the operator needs
        return;
      }
    }
  }
  setTimeout(poll, pollEvery, knownEpoch);
}

function select(id) {
  if (id === selected) return;
  selected = id;
  showMembers();
}

for (const type of ['pointermove', 'pointerdown']) {
  document.addEventListener(type, (event) => select(event.target.closest?.('[data-member]')?.dataset.member));
}

$('#nodes').addEventListener('keydown', (event) => {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  const rows = [...$('#nodes').querySelectorAll('[data-member]')];
  const row = rows[rows.findIndex((r) => r.dataset.member === selected) + step];
  if (!row) return;
  event.preventDefault();
  select(row.dataset.member);
  row.scrollIntoView({ block: 'nearest' });
});

document.addEventListener('keydown', (event) => {
  if (event.key === 'Escape') select();
  if (event.key === '/' && !event.target.matches('input, select')) {
    event.preventDefault();
    $('#filter').focus();
  }
});

$('#filter').addEventListener('input', showMembers);

poll(0);
