// The switch between light and dark. The browser remembers the choice, unless it forbids storage.

import { $ } from './dom.js';

const { style } = document.documentElement;

function storage() {
  try {
    return localStorage;
  } catch {
    return null;
  }
}

style.colorScheme = storage()?.getItem('theme') ?? '';

$('#theme').addEventListener('click', () => {
  const dark = style.colorScheme ? style.colorScheme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;
  style.colorScheme = dark ? 'light' : 'dark';
  storage()?.setItem('theme', style.colorScheme);
});
