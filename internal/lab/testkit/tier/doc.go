// Package tier keeps the quick tests quick.
//
// The quick tier is what `go test ./...` runs. The full tier adds the files that begin with //go:build full. The other
// test kits call this package, so a test in the wrong tier fails with the remedy:
//
//   - A test that needs a cluster, a child process, fake time or a program other than Postgres must be in the full tier.
//   - Only a few quick tests of each package may use Postgres or NATS.
package tier
