// Prints the licences of the npm packages in the bundles. The arguments are esbuild's metafiles.
import { readdirSync, readFileSync } from 'node:fs';

const files = process.argv.slice(2).flatMap((meta) => Object.keys(JSON.parse(readFileSync(meta, 'utf8')).inputs));
const packages = new Set(files.flatMap((file) => /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(file)?.[1] ?? []));

for (const name of [...packages].sort()) {
  const licence = readdirSync(`node_modules/${name}`).find((file) => /^licen[cs]e/i.test(file));
  if (!licence) throw new Error(`the package ${name} has no licence`);
  console.log(`== ${name} ==\n\n${readFileSync(`node_modules/${name}/${licence}`, 'utf8').trim()}\n`);
}
