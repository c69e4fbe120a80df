// The rules by which tests/lint checks JavaScript: those that ESLint recommends.
import js from '@eslint/js';
import globals from 'globals';

export default [
  js.configs.recommended,
  { rules: { 'no-unused-vars': ['error', { varsIgnorePattern: '^_$' }] } },
  { files: ['server/console/**'], languageOptions: { globals: globals.browser } },
  { files: ['tests/**', 'benchmarks/**'], languageOptions: { globals: globals.node } },
];
