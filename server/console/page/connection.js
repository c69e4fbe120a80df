// Shows whether the page is live, and what to do if it is not.

import { $, html, render } from './dom.js';
import { clock } from './format.js';

const maxLinks = 5;

const isLoopback = (address) => /^(localhost|127\.[\d.]+|\[::1\])$/.test(new URL(address).hostname);

// A console on a loopback address is of use only to a browser on that machine.
const isReachable = (address) => /^https?:/.test(address) && (!isLoopback(address) || isLoopback(location.href));

// Where else the operator can look, according to the last overview.
function otherConsoles(o) {
  const others = o.placed.filter((m) => !m.self && isReachable(m.figures?.console ?? '')).slice(0, maxLinks);
  if (others.length === 0) return o.members.length > 1 && ' Every node has this console on its admin port.';
  return [' Open the console of ', others.map((m, i) => [i > 0 && ', ', html('a', { href: m.figures.console }, m.name)]), '.'];
}

export function showLive() {
  document.body.classList.remove('stale');
  $('#live').className = 'badge good';
  render($('#live'), 'live');
  $('#offline').hidden = true;
}

// Marks the page as out of date. o is the last overview, if there was one.
export function showStale(error, o) {
  const isDenied = error.status === 401 || error.status === 403;
  const isSilent = !error.status && o;
  const state = isDenied ? 'no access' : 'no answer';
  const headline = isSilent ? `${o.self} does not answer` : 'The state of the cluster is unknown';
  document.title = `${state} · kvstore`;
  document.body.classList.add('stale');
  $('#live').className = 'badge critical';
  render($('#live'), state);
  $('#summary').className = 'critical';
  render($('#summary'), headline);
  $('#outlook').hidden = true;
  $('#offline').hidden = false;
  render($('#offline'), isSilent ? [`${o.self}, which serves this page, does not answer.`, otherConsoles(o)] : `${error.message}.`,
    isDenied && [' ', html('a', { href: 'login' }, 'Log in'), '.'], o && ` The page shows the state of ${clock(o.now)}.`);
}
