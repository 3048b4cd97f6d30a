package cli

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"jetmesh/cmd/jetmesh/internal/settings"
)

func TestHelpListsEachCommandUnderAJobAndConnectionFlagsOnce(t *testing.T) {
	t.Parallel()
	_, help, _ := runCommand(t, "--help")
	if !strings.Contains(help, "Start with jetmesh dev") {
		t.Errorf("the help does not say where to start:\n%s", help)
	}
	for _, cmd := range settings.CommandsOf(newRoot(nil)) {
		if !cmd.IsAvailableCommand() {
			continue
		}
		path := strings.Fields(cmd.CommandPath())[1:]
		if len(path) == 1 && strings.Count(help, "\n  "+cmd.Name()+" ") != 1 {
			t.Errorf("the help does not list %s once: add it to jobs", cmd.Name())
		}
		_, own, _ := runCommand(t, append(path, "--help")...)
		if found := regexp.MustCompile(`(?m)\[=true\|false\]|^ +--(nats-url|admin-url) string`).FindString(own); found != "" {
			t.Errorf("the help of %s has %q", cmd.CommandPath(), found)
		}
	}
	if _, topic, _ := runCommand(t, "help", "connection"); !strings.Contains(topic, "--nats-url string") || !strings.Contains(topic, "--token-file string") {
		t.Errorf("the topic lacks flags:\n%s", topic)
	}
}

func TestExamplesAreValidCommandLines(t *testing.T) {
	t.Parallel()
	word := regexp.MustCompile(`"[^"]*"|\S+`)
	for path, text := range examples {
		for line := range strings.Lines(text) {
			line, _, _ = strings.Cut(line, "#")
			cmd, args, err := newRoot(nil).Find(word.FindAllString(line, -1)[1:])
			if err == nil {
				err = cmd.ParseFlags(args)
			}
			if err == nil {
				err = cmd.ValidateArgs(cmd.Flags().Args())
			}
			if err != nil || cmd.CommandPath() != "jetmesh "+path {
				t.Errorf("%s: runs %s: %v", line, cmd.CommandPath(), err)
			}
		}
	}
}

func TestOtherWordsLeadToTheCommand(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"status": "overview", "failures": "events summary --errors", "flows": "sagas flows", "subscriptions ls": "subs", "list": "events ls",
		"replay --consumer mail": "events replay", "retry": "events replay", "events retry 1": "events replay", "subs list": "subs ls", "dead delete 1": "dead discard",
	} {
		code, _, errs := runCommand(t, strings.Fields(line)...)
		if code != exitUsage || !slices.Contains(strings.Split(errs, "`"), "jetmesh "+want) {
			t.Errorf("jetmesh %s: exit code %d, %q; want a hint at %s", line, code, errs, want)
		}
	}
}
