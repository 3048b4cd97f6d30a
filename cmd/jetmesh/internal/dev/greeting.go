package dev

import (
	"fmt"
	"io"
	"strings"

	"github.com/rs/zerolog"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/mesh"
)

// announce lets the commands that the user types find this dev, until withdraw is called. Dev also runs if that fails.
func (d *dev) announce() (withdraw func() error, ok bool) {
	self := settings.Dev{
		Data: d.dataDir, Schema: d.Schema, Prefix: d.Prefix,
		DatabaseURL: d.DatabaseURL, Databases: []string{settings.DatabaseAddress(d.DatabaseURL)},
		OperatorURL: d.roleURL(mesh.RoleAdmin), ProgramURL: d.roleURL(mesh.RoleHandler),
	}
	for _, b := range d.branches {
		self.Databases = append(self.Databases, settings.DatabaseAddress(b.pool.Config().ConnString()))
	}
	if d.adminListener != nil {
		self.AdminURL = d.consoleURL()
	}
	withdraw, err := self.Announce(d.Environ)
	if err != nil {
		level := zerolog.InfoLevel
		if d.screen.terminal {
			level = zerolog.WarnLevel
		}
		d.log.WithLevel(level).Err(err).Msg("commands will not find this dev by themselves: set the variables below")
		return func() error { return nil }, false
	}
	return withdraw, true
}

// printGreeting is printReady for a person whose commands find this dev by themselves.
func (d *dev) printGreeting(out io.Writer) {
	w := &strings.Builder{}
	fmt.Fprintf(w, "jetmesh dev: ready. Ctrl-C stops it.\n\n")
	d.printConsole(w)
	fmt.Fprintf(w, "\nFor your program, paste these lines into its terminal:\n\n")
	d.exportProgramURLs(w)
	d.exportNames(w)
	fmt.Fprintln(w)
	d.printVariablesFiles(w)
	switch {
	case d.adminListener == nil:
		fmt.Fprintf(w, "Next: start your program, or run in its terminal  %s\n", d.jetmesh("doctor"))
	case d.demo:
		printDemoTour(w, d.jetmesh)
	default:
		fmt.Fprintf(w, "Next: start your program, or run  %s\n", d.jetmesh("overview"))
	}
	fmt.Fprintln(w)
	io.WriteString(out, w.String())
}
