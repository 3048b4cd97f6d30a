// Command publish releases jetmesh under the path of a repository from which others can import it.
//
//	make publish MODULE=github.com/acme/jetmesh VERSION=v0.9.0 TO=git@github.com:acme/jetmesh.git
//
// It copies the files, renames the module in them, builds the copy, commits it with a tag on top of the
// releases before, and pushes both. If anything fails, nothing is pushed.
package main
