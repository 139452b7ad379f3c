#!/usr/bin/env node
// Builds the component of a module whose default export is an entity type.

import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { SourceMap } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { componentize } from 'componentize-qjs';
import { build } from 'esbuild';

const inSdk = (path) => fileURLToPath(new URL(`../${path}`, import.meta.url));

async function bundle(entry) {
  const contents = `
    import { createGuest } from ${JSON.stringify(inSdk('src/guest.js'))};
    import type from ${JSON.stringify(resolve(entry))};
    export const guest = createGuest(type);`;
  const { outputFiles: [map, code] } = await build({
    stdin: { contents, resolveDir: '.' },
    bundle: true,
    format: 'esm',
    target: 'es2023',
    external: ['stead:*'],
    outfile: 'bundle.js',
    sourcemap: 'external',
    write: false,
  });
  const origins = lineOrigins(code.text, new SourceMap(JSON.parse(map.text)));
  return `${code.text}\nglobalThis.steadLineOrigins = ${JSON.stringify(origins)};`;
}

/** The file and line in the project for the lines of the bundle. Stack traces show these. */
function lineOrigins(code, map) {
  const origins = {};
  code.split('\n').forEach((line, index) => {
    const { originalSource: file, originalLine } = map.findEntry(index, line.length);
    if (file && !/node_modules|stead-sdk|<stdin>/.test(file)) origins[index + 1] = `${file}:${originalLine + 1}`;
  });
  return origins;
}

/**
 * The contract that the code needs. A component imports all functions of its contract, and a node without collections
 * refuses `read-collection`. The SDK's own code must not match the pattern.
 */
async function contractFor(code) {
  const contract = await readFile(inSdk('entity.wit'), 'utf8');
  return /\.collection\b|\["collection"\]/.test(code) ? contract : contract.replace(/^( *\/\/\/.*\r?\n)* *read-collection:[^;]*;/m, '');
}

async function componentOf(jsSource) {
  const directory = await mkdtemp(join(tmpdir(), 'stead-'));
  try {
    const witPath = join(directory, 'entity.wit');
    await writeFile(witPath, await contractFor(jsSource));
    return (await componentize({ witPath, jsSource, sync: true })).component;
  } finally {
    await rm(directory, { recursive: true });
  }
}

try {
  const [entry, output] = process.argv.slice(2);
  if (!output) throw new Error('usage: stead-componentize MODULE OUTPUT');
  const component = await componentOf(await bundle(entry));
  await mkdir(dirname(output), { recursive: true });
  await writeFile(output, component);
} catch (error) {
  // esbuild has printed its own errors.
  if (!error.errors) console.error(error.message);
  process.exitCode = 1;
}
