package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/devserver/freeport"
)

// nobody is an address at which nothing listens, and which no other test's server gets.
func nobody(*testing.T) string { return "http://127.0.0.1:" + strconv.Itoa(freeport.Take()) }

// adminCommands are the commands that ask the admin API.
func adminCommands(t *testing.T) (list []*cobra.Command) {
	t.Helper()
	var walk func(cmd *cobra.Command)
	walk = func(cmd *cobra.Command) {
		optional := cmd.Name() == "doctor" || cmd.Name() == "erase" || cmd.Name() == "retain" // these ask only about other outboxes
		if cmd.Flag(settings.AdminURLFlag) != nil && !cmd.HasSubCommands() && !optional {
			list = append(list, cmd)
		}
		for _, c := range cmd.Commands() {
			walk(c)
		}
	}
	walk(newRoot(nil))
	if len(list) < 25 {
		t.Fatalf("only %d commands", len(list))
	}
	return list
}

func TestCommandsOfTheAdminAPIAreAlike(t *testing.T) {
	t.Parallel()
	for _, cmd := range adminCommands(t) {
		for _, name := range []string{settings.AdminURLFlag, "token", "token-file", "admin-timeout", "outbox", "output"} {
			if cmd.Flag(name) == nil {
				t.Errorf("%s has no --%s", cmd.CommandPath(), name)
			}
		}
		for name := range settings.FlagsOf(cmd) {
			if cmd.LocalNonPersistentFlags().Lookup(name) != nil && !slices.Contains([]string{settings.AdminURLFlag, "token", "token-file", "admin-timeout", "outbox", "output"}, name) {
				t.Errorf("%s takes --%s from variables and files", cmd.CommandPath(), name)
			}
		}
	}
	page, err := os.ReadFile("../../../../docs/operating/cli.md")
	if err != nil {
		t.Fatal(err)
	}
	for code := range operate.ExitUnreachable + 1 {
		if !strings.Contains(string(page), "| "+string(rune('0'+code))+" |") {
			t.Errorf("the page for operators does not tell of exit code %d", code)
		}
	}
}

func TestWrongCommandLinesAskNobody(t *testing.T) {
	t.Parallel()
	setVariable(t, "JETMESH_ADMIN_URL", nobody(t))
	dir := t.TempDir()
	empty := filepath.Join(dir, "empty")
	if err := os.WriteFile(empty, []byte("\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		"events show":                                                               "which event?",
		"events skip ..":                                                            "is not an id",
		"events ls --limit 201":                                                     "--limit must be between 1 and 200",
		"events ls --since yesterday":                                               "--since",
		"events ls -o yaml":                                                         "-o must be table, terminal or json",
		"events ls --admin-url 127.0.0.1:1":                                         "--admin-url must look like",
		"events ls --admin-timeout -1s":                                             "--admin-timeout must not be negative",
		"events ls --token s3cret --token-file " + empty:                            "are both set",
		"events ls --token-file " + empty:                                           "holds no token",
		"events ls --token-file " + dir + "/missing":                                "no such file",
		"events skip 1 2 --if-match 7":                                              "--if-match applies to one record",
		"events replay":                                                             "which events? Give ids, or a filter",
		"events replay 1 --subscriber orders":                                       "give ids or a filter, not both",
		"events replay --subscriber orders":                                         "no terminal to confirm a replay of many events: give --yes",
		"events replay --subscriber orders --yes --per-second -1":                   "--per-second",
		"events enqueue":                                                            "give --subscriber and --type",
		"events enqueue --subscriber a --type b --payload x":                        "the payload is not JSON",
		"events enqueue --subscriber a --type b":                                    "--payload",
		"commands enqueue --subscriber a --type b":                                  "--payload-file",
		"events enqueue --subscriber a --type b --header x":                         "--header must be NAME=VALUE",
		"events enqueue --subscriber a --type b --payload-file " + dir + "/missing": "no such file",
		"dead show x":                                                               "SEQ is a number",
		"dead discard 0":                                                            "SEQ is a number",
		"subs pause a":                                                              "until when?",
		"subs pause --until 1h":                                                     "which subscription?",
		"jobs wait":                                                                 "accepts 1 arg",
		"trace":                                                                     "accepts 1 arg",
		"commands running":                                                          "which command?",
		"sagas replay":                                                              "which saga?",
		"sagas skip-step a":                                                         "accepts 2 arg",
		"sagas skip-step a 0":                                                       "STEP is a number",
	} {
		code, out, errs := runCommand(t, strings.Fields(args)...)
		if code != exitUsage || out != "" || !strings.Contains(errs, want) || strings.Contains(errs, "s3cret") {
			t.Errorf("%s: code %d, stdout %q, stderr %q, want %q", args, code, out, errs, want)
		}
		if strings.Contains(args, "yaml") {
			continue
		}
		code, out, errs = runCommand(t, append(strings.Fields(args), "-o", "json")...)
		var p client.Problem
		if err := json.Unmarshal([]byte(errs), &p); err != nil || code != exitUsage || out != "" || p.Code != "invalid_request" || !strings.Contains(p.Detail, want) {
			t.Errorf("%s -o json: code %d, stdout %q, stderr %q, %v", args, code, out, errs, err)
		}
	}
}

func TestTokensAreNeverShown(t *testing.T) {
	t.Parallel()
	setVariable(t, "JETMESH_TOKEN", "s3cret")
	setVariable(t, "JETMESH_TOKEN_FILE", "/etc/jetmesh/token")
	all, out, _ := config(t, exitOK)
	if strings.Contains(out, "s3cret") || all["token"].Value != settings.Masked || all["token"].From != "JETMESH_TOKEN" || all["token-file"].Value != "/etc/jetmesh/token" {
		t.Errorf("want a masked token from JETMESH_TOKEN and a visible token-file, got %+v", all)
	}
	if got := all[settings.AdminURLFlag]; !slices.Contains(got.Commands, "events") || slices.Contains(got.Commands, "events ls") || !slices.Contains(got.Commands, "subs pause") {
		t.Errorf("want events and subs pause among the commands, but not events ls, got %+v", got)
	}
}

func TestShellCompletesWords(t *testing.T) {
	t.Parallel()
	setVariable(t, "JETMESH_ADMIN_URL", nobody(t))
	for line, want := range map[string][]string{
		"events ls --status":         {"scheduled", "waiting", "running", "retrying", "exhausted", "skipped", "handled"},
		"commands ls --status":       {"waiting", "running", "retrying", "exhausted", "skipped", "handled"},
		"events replay --status":     {"retrying", "exhausted", "skipped"},
		"audit --outcome":            {"ok", "refused", "failed"},
		"sagas ls --outcome":         {"running", "committed", "undoing", "undone", "dead"},
		"events ls -o":               {"table", "terminal", "json"},
		"events ls --subscriber":     nil, // nobody can be asked
		"dead replay --subscription": nil,
	} {
		code, out, _ := runCommand(t, append(append([]string{"__complete"}, strings.Fields(line)...), "")...)
		words := strings.Split(strings.TrimSpace(out), "\n")
		if code != exitOK || !slices.Equal(words[:len(words)-1], append([]string{}, want...)) || words[len(words)-1] != ":4" {
			t.Errorf("%s: code %d, %q, want %q", line, code, words, want)
		}
	}
}
