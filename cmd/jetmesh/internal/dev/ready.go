package dev

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/mesh"
)

// printReady prints all addresses and variables, for scripts and for users whose commands cannot find this dev. It shows
// only passwords that dev generated.
// Programs and operators need different NATS users in one variable, so each block names its user and its terminal.
// Scripts read the export lines, the roles' URLs and the word ready.
func (d *dev) printReady(out io.Writer) {
	w := &strings.Builder{}
	defer func() { io.WriteString(out, w.String()) }() // at once, for a script that has seen its first line
	fmt.Fprintf(w, "jetmesh dev: ready\n\n")
	if d.demo {
		printDemo(w, d.jetmesh)
	}
	fmt.Fprintf(w, "For YOUR PROGRAM (NATS user handler), paste these two lines into its terminal:\n\n")
	d.exportProgramURLs(w)
	fmt.Fprintf(w, "\nTo operate, as with `jetmesh subs ls` (NATS user admin), use a SEPARATE terminal. Paste the\n"+
		"database's line and these there. Your program cannot run its handlers as this user:\n\n")
	export(w, "nats-url", d.roleURL(mesh.RoleAdmin))
	if d.adminListener != nil {
		export(w, settings.AdminURLFlag, d.consoleURL())
	}
	d.exportNames(w)
	fmt.Fprintf(w, "\nFor a relay or a webhook sender of your own:\n\n  %s\n  %s\n\n", d.roleURL(mesh.RoleRelay), d.roleURL(mesh.RoleWebhook))
	d.printVariablesFiles(w)
	if d.adminListener != nil {
		fmt.Fprintf(w, "The admin API is at %s/api/v1/admin/outbox, described at /openapi.json.\n", d.consoleURL())
	}
	if url := d.monitor.URL(); url != "" {
		fmt.Fprintf(w, "Metrics are at %s.\n", url)
	} else if d.adminListener != nil {
		fmt.Fprintf(w, "Metrics are at %s/metrics.\n", d.consoleURL())
	}
	fmt.Fprintf(w, "State is in %s. Interrupt (Ctrl-C) to stop.\n\n", d.dataDir)
	d.printConsole(w)
	fmt.Fprintf(w, "Next: %s\n\n", d.nextStep())
}

func export(w io.Writer, name, value string) {
	fmt.Fprintf(w, "  export %s='%s'\n", settings.VariableOf(name), value)
}

func (d *dev) exportProgramURLs(w io.Writer) {
	if d.postgres != nil {
		export(w, "database-url", d.DatabaseURL)
	} else {
		fmt.Fprintf(w, "  export JETMESH_DATABASE_URL=…    # the one given to this command\n")
	}
	export(w, "nats-url", d.roleURL(mesh.RoleHandler))
}

// exportNames prints the schema and the prefix, if the user has set them.
func (d *dev) exportNames(w io.Writer) {
	if d.Origins["schema"] != "" {
		export(w, "schema", d.Schema)
	}
	if d.Origins["prefix"] != "" {
		export(w, "prefix", d.Prefix)
	}
}

func (d *dev) printVariablesFiles(w io.Writer) {
	if len(d.databases) == 0 {
		return
	}
	fmt.Fprintf(w, "Each service has its variables in a file. Give it to your editor, or load it in a shell:\n\n")
	for _, name := range d.databases {
		fmt.Fprintf(w, "  set -a; . %s; set +a\n", shellWord(d.variablesFile(name)))
	}
	fmt.Fprintln(w)
}

func (d *dev) printConsole(w io.Writer) {
	if d.adminListener == nil {
		fmt.Fprintf(w, "The console and the admin API are off: give them a free address with --admin-listen.\n")
	} else {
		fmt.Fprintf(w, "The console is at %s, for everybody on this machine.\n", d.consoleURL())
	}
}

func (d *dev) consoleURL() string { return "http://" + d.adminListener.Addr().String() }

func (d *dev) nextStep() string {
	switch {
	case d.demo && d.adminListener != nil:
		return "open it and watch, or run  " + d.jetmesh("overview")
	case len(d.databases) > 0:
		return "start each service with the variables of its file."
	}
	return "paste the two lines for your program into another terminal, and start it there."
}

// jetmesh returns a command line that works in a new terminal, without any variable.
func (d *dev) jetmesh(args string) string {
	program, err := os.Executable()
	if err != nil || isOnPath(program) {
		program = "jetmesh"
	} else if here, err := os.Getwd(); err == nil && strings.HasPrefix(program, here+"/") {
		program = "." + strings.TrimPrefix(program, here)
	}
	line := shellWord(program) + " " + args
	if d.adminListener != nil && d.consoleURL() != settings.DefaultAdminURL {
		line += " --admin-url " + d.consoleURL()
	}
	return line
}

func isOnPath(program string) bool {
	found, err := exec.LookPath("jetmesh")
	if err == nil {
		found, err = filepath.EvalSymlinks(found)
	}
	return err == nil && found == program
}

var plainWord = regexp.MustCompile(`^[\w./-]+$`)

func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
