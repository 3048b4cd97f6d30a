// Prints the errors that the official parser finds in the AsyncAPI documents of the given files.
const { readFileSync } = require('node:fs');
const { Parser } = require('@asyncapi/parser');

(async () => {
  const parser = new Parser();
  for (const file of process.argv.slice(2)) {
    const { document, diagnostics } = await parser.parse(readFileSync(file, 'utf8'));
    for (const d of diagnostics) if (d.severity === 0) console.log(`${file}: ${d.path.join('/')}: ${d.message}`);
    console.log(document ? 'accepted' : 'refused');
  }
})();
