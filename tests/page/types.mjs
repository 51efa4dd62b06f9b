// Holds the page's types against the answers that the Rust server has really given.

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

import { modules } from './browser.mjs';

const WEB = fileURLToPath(new URL('../../crates/cli/console/src/web/', import.meta.url));

/**
 * Fails unless each text is JSON with exactly the fields of its type, and those that every answer has.
 * @param {Map<string, string>} answers The type of each text, such as `frame.js#Me`
 */
const assertTypes = async answers => {
  const imported = (/** @type {string} */ type) => {
    const [file = '', name] = type.split('#');
    return `import(${JSON.stringify(join(WEB, file))}).${name}`;
  };
  // The compiler refuses a literal that lacks a field of its type, or has another.
  const literals = [...answers].map(
    ([text, type], index) =>
      `export const answer${index}: ${imported('frame.js#Answer')}<${imported(type)}> = ${text};`,
  );
  const folder = await mkdtemp(join(tmpdir(), 'zen-types-'));
  await writeFile(join(folder, 'answers.ts'), literals.join('\n'));
  const options = ['--strict', '--noEmit', '--allowJs', '--module', 'preserve'];
  const tsc = [join(modules, 'typescript/bin/tsc'), ...options, 'answers.ts'];
  const { status, stdout } = spawnSync(process.execPath, tsc, { cwd: folder, encoding: 'utf8' });
  await rm(folder, { recursive: true });
  assert.equal(status, 0, stdout);
};

/**
 * Records the JSON that a page gets. The returned function fails unless each of these routes has answered, and each
 * answer has its type.
 * @param {import('playwright-core').Page} page
 * @param {Record<string, string>} types For a pattern of the path's end, the type, such as `{ '/me': 'frame.js#Me' }`
 */
export const recordAnswers = (page, types) => {
  /** @type {Map<string, string>} */
  const answers = new Map();
  const unseen = new Set(Object.keys(types));
  page.on('response', async response => {
    const path = new URL(response.url()).pathname;
    const [pattern, type] = Object.entries(types).find(([end]) => new RegExp(`^/api.*${end}$`).test(path)) ?? [];
    if (!response.ok() || !pattern || !type) return;
    // The page may be gone before the body is read.
    const text = await response.text().catch(() => null);
    if (!text) return;
    answers.set(text, type);
    unseen.delete(pattern);
  });
  return async () => {
    assert.deepEqual([...unseen], [], 'routes that the scenario has missed');
    await assertTypes(answers);
  };
};
