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
	if !strings.Contains(help, "JetStream.\n\nExamples:\n  jetmesh dev ") || strings.Count(help, "Exit codes") != 1 {
		t.Errorf("want the examples first, and the exit codes once:\n%s", help)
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
		if found := regexp.MustCompile(`(?m)Exit code|\[=true\|false\]|^ +--(nats-url|admin-url) string`).FindString(own); found != "" && cmd.HasParent() {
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
			if err != nil || path != "" && pathOf(cmd) != path {
				t.Errorf("%s: runs %s: %v", line, cmd.CommandPath(), err)
			}
		}
	}
}

func TestHelpHasNoRetiredWords(t *testing.T) {
	t.Parallel()
	retired := regexp.MustCompile(`(?i)\S*(consumer|subscription|durable|dispatch|succeeded|settle|parked|given up|redeliver|refill|-retries|retry count|compensat|rollback)\S*( \S+)?`)
	// These are names in users' code, deployments and requests, and a term of NATS.
	kept := regexp.MustCompile(`Subscription\.Name|--webhook-consumer|\{consumer\}|subscription\.un\w+|outbox\.(dispatch|compensation)-\S+|compensation\s+command|--allow-redelivery|` +
		`succeeded or failed`)
	for _, cmd := range settings.CommandsOf(newRoot(nil)) {
		if cmd.Hidden || strings.HasPrefix(pathOf(cmd), "bench") { // benchmarks measure the parts by their own names
			continue
		}
		for _, found := range retired.FindAllString(kept.ReplaceAllString(help(cmd), ""), -1) {
			t.Errorf("the help of %s says %q", cmd.CommandPath(), found)
		}
	}
}

func TestDeadLettersOfferOnlyTheFlagSubscriber(t *testing.T) {
	t.Parallel()
	if _, offered, _ := runCommand(t, "__complete", "dead", "ls", "--"); strings.Contains(offered, "--consumer") || !strings.Contains(offered, "--subscriber\t") {
		t.Errorf("dead ls offers:\n%s", offered)
	}
}

func TestContradictorySelectionsAreRefused(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"events skip --subscriber a --subscriber b 1": "give ids or a filter",
		"commands skip --subscriber a --subscriber b": "takes one value here",
		"dead ls --subscription a --subscriber b":     "give only one",
		"webhooks resend acme":                        "give --since",
		"webhooks resend acme 0197c2f1 --dry-run":     "not both",
	} {
		if code, _, errs := runCommand(t, append(strings.Fields(line), "--admin-url", nobody(t))...); code != exitUsage || !strings.Contains(errs, want) {
			t.Errorf("jetmesh %s: exit code %d, %q; want 2 and %q", line, code, errs, want)
		}
	}
}

func TestOtherWordsLeadToTheCommand(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"status": "overview", "failures": "events summary --errors", "flows": "sagas flows", "subscriptions ls": "subs", "list": "events ls",
		"replay --subscriber mail": "events replay", "retry": "events replay", "events retry 1": "events replay", "subs list": "subs ls", "dead delete 1": "dead discard",
	} {
		code, _, errs := runCommand(t, strings.Fields(line)...)
		if code != exitUsage || !slices.Contains(strings.Split(errs, "`"), "jetmesh "+want) {
			t.Errorf("jetmesh %s: exit code %d, %q; want a hint at %s", line, code, errs, want)
		}
	}
}
