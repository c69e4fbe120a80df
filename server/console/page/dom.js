// Builds and updates elements. Strings become text nodes; nothing is parsed as markup.

export const $ = (selector) => document.querySelector(selector);

const present = (children) => children.flat(Infinity).filter((child) => child != null && child !== false);

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...present(children));
  return element;
}

export const html = (tag, attributes = {}, ...children) => fill(document.createElement(tag), attributes, children);

export const svg = (tag, attributes = {}, ...children) =>
  fill(document.createElementNS('http://www.w3.org/2000/svg', tag), attributes, children);

// Gives parent these children. It changes only what differs, so that focus, selected text and
// animations survive an update.
export function render(parent, ...children) {
  const wanted = present(children).map((child) => (child instanceof Node ? child : new Text(child)));
  const current = [...parent.childNodes];
  wanted.forEach((next, i) => (current[i] ? update(current[i], next) : parent.append(next)));
  current.slice(wanted.length).forEach((node) => node.remove());
}

function update(node, next) {
  if (node.isEqualNode(next)) return;
  if (node.nodeName !== next.nodeName || node instanceof Text) {
    node.replaceWith(next);
    return;
  }
  for (const name of node.getAttributeNames()) if (!next.hasAttribute(name)) node.removeAttribute(name);
  for (const { name, value } of next.attributes) if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  render(node, [...next.childNodes]);
}

// A table whose cells carry their headings, which a narrow screen shows in place of the head.
export const table = (headings, rows) =>
  html('table', {},
    html('thead', {}, html('tr', {}, headings.map((heading) => html('th', { scope: 'col' }, heading)))),
    html('tbody', {}, rows.map(({ attributes = {}, cells }) =>
      html('tr', attributes, cells.map((cell, i) => html('td', { 'data-label': headings[i] }, cell))))));

// A bar that illustrates the figure beside it.
export const bar = (part) => html('progress', { value: (part || 0).toFixed(3), 'aria-hidden': true });
