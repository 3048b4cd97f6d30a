// Command jetmesh runs and operates a mesh. `jetmesh dev` runs everything on one machine without configuration, and
// `jetmesh serve` runs against existing servers.
//
// The commands are in the packages under internal, and internal/cli assembles them. The tests in this folder run `dev`,
// `serve` and `bench`.
package main
