// Package console serves the web console of the admin API, and the manual.
//
// The TypeScript source is in src. `make console` builds the bundles in dist, which this package embeds. The console
// sends requests only to the server that served it. Its browser tests are in tools/dev/consoletest.
package console
