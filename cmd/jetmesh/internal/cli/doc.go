// Package cli is the root command of jetmesh. It assembles the other commands, lays out their help, and turns errors
// into exit codes.
//
// Its tests run the operators' commands, each from the command line to the servers.
package cli
