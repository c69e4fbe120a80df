// Shows one section of a guide in a dialog. It knows only the Markdown that the guides use.

import { get } from './api.js';
import { $, html, render, table } from './dom.js';

// A link within the manual. The node finds a guide by its file name, in whichever folder.
const embedded = /^(?:\.\.\/)?(?:(?:start|use|operate|reference|internals)\/)?([\w-]+\.md(?:#.*)?)$/;
const dialog = $('#guide');

// A link to a section, such as "failures.md#overload".
export const guideLink = (guide, text) => html('a', { href: '#', 'data-guide': guide }, text);

const anchor = (heading) => heading.replace(/^#+ /, '').toLowerCase().replace(/[^\w -]/g, '').replaceAll(' ', '-');
const depth = (block) => block.match(/^(#+) /)?.[1].length ?? Infinity;

// The blocks from a heading to the next one of its rank. The title of a page ends at any heading.
function section(text, name) {
  const blocks = text.replace(/<a id="[\w-]+"><\/a>/g, '').match(/^ *```[^]*?``` *$|(?:^.+\n?)+/gm).map((block) => block.trim());
  const start = Math.max(0, blocks.findIndex((block) => depth(block) < Infinity && anchor(block) === name));
  const end = blocks.findIndex((block, i) => i > start && depth(block) <= Math.max(2, depth(blocks[start])));
  return blocks.slice(start, end < 0 ? undefined : end);
}

function inline(text, file) {
  return text.split(/(!?\[[^\]]+\]\([^)]+\)|`[^`]+`|\*\*[^*]+\*\*|\*[^*]+\*)/).map((part, i) => {
    if (i % 2 === 0) return part;
    if (part.startsWith('!')) return null;
    if (part.startsWith('`')) return html('code', {}, part.slice(1, -1));
    if (part.startsWith('**')) return html('strong', {}, inline(part.slice(2, -2), file));
    if (part.startsWith('*')) return html('em', {}, inline(part.slice(1, -1), file));
    const [, words, target] = part.match(/\[(.+)\]\((.+)\)/s);
    const guide = target.startsWith('#') ? file + target : target.match(embedded)?.[1];
    return guide ? guideLink(guide, inline(words, file)) : inline(words, file);
  });
}

function block(text, file) {
  const lines = text.split('\n');
  const items = () => text.split(/^(?:-|\d+\.) /m).slice(1).map((item) => html('li', {}, inline(item, file)));
  if (text.startsWith('```')) return html('pre', {}, lines.slice(1, -1).join('\n'));
  if (text.startsWith('#')) return html('h3', {}, inline(text.replace(/^#+ /, ''), file));
  if (text.startsWith('- ')) return html('ul', {}, items());
  if (/^\d+\. /.test(text)) return html('ol', { start: parseInt(text) }, items());
  if (!text.startsWith('|')) return html('p', {}, inline(text, file));
  const [head, , ...rows] = lines.map((line) => line.split(/(?<!\\)\|/).slice(1, -1));
  return table(head.map((cell) => cell.replace(/`|\*\*|\[|\]\([^)]*\)/g, '')), rows.map((row) => ({ cells: row.map((cell) => inline(cell.replaceAll('\\|', '|'), file)) })));
}

// The elements for one section of the text of a guide.
export const blocksOf = (text, file, name) => section(text, name).map((part) => block(part, file));

// The path of a section in the manual, and its blocks.
async function load(file, name) {
  const response = await get(`console/guides/${file}`, 3000);
  const blocks = blocksOf(await response.text(), file, name);
  return [html('small', {}, response.headers.get('Guide-Page') + (name ? `#${name}` : '')), ...blocks];
}

// Shows the guide of the current entry of the browser's history, or the console if it has none.
async function followHistory() {
  const guide = history.state?.guide;
  if (!guide) {
    dialog.close();
    return;
  }
  const content = await load(...guide.split('#')).catch((error) => html('p', {}, error.message));
  if (guide !== history.state?.guide) return;
  render($('#guide article'), content);
  if (!dialog.open) dialog.showModal();
  $('#guide > button').focus();
}

// Each section is an entry of the history, so that Back leads to the section before. `opened` counts the entries
// since the console.
document.addEventListener('click', (event) => {
  if (event.target.matches('#guide, #guide > button')) dialog.close();
  const guide = event.target.closest('[data-guide]')?.dataset.guide;
  if (!guide) return;
  event.preventDefault();
  history.pushState({ guide, opened: (history.state?.opened ?? 0) + 1 }, '');
  followHistory();
});

dialog.addEventListener('close', () => history.state?.opened && history.go(-history.state.opened));
window.addEventListener('popstate', followHistory);
followHistory();
