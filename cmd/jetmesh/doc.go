// Command jetmesh runs and operates a mesh. `jetmesh dev` runs everything on one machine without configuration, and
// `jetmesh serve` runs against existing servers.
//
// This package only assembles the commands, which are in the packages under internal.
package main
