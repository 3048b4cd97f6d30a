// Package console serves the web console of the admin API.
//
// The TypeScript source is in src. `make console` builds the bundle in dist, which this package embeds. The console
// sends requests only to the server that served it. Its browser tests are in tools/dev/consoletest.
package console
