// Fails if modules of the bundle import each other in a cycle: one of them would run before its imports are initialized.
// The argument is esbuild's metafile. It lists no `import type`, which has no effect at run time.
import { readFileSync } from 'node:fs';

const { inputs } = JSON.parse(readFileSync(process.argv[2], 'utf8'));
const visited = new Set();

function visit(file, importers) {
  if (importers.includes(file)) {
    console.error(`import cycle: ${[...importers.slice(importers.indexOf(file)), file].join(' -> ')}`);
    process.exitCode = 1;
  }
  if (visited.has(file) || !inputs[file] || file.includes('node_modules/')) return;
  visited.add(file);
  for (const { path } of inputs[file].imports) visit(path, [...importers, file]);
}

for (const file of Object.keys(inputs)) visit(file, []);
