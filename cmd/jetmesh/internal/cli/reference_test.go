package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/lab/testkit/doctest"
)

// Each setting is listed once, under the commands that share it.
func TestReferenceOfSettings(t *testing.T) {
	t.Parallel()
	root := newRoot(nil)
	commands := map[string][]string{} // by row
	for _, c := range settings.CommandsOf(root) {
		for name, f := range settings.FlagsOf(c) {
			if !c.Hidden && !f.Hidden && c.InheritedFlags().Lookup(name) == nil {
				row := settingRow(f)
				commands[row] = append(commands[row], strings.TrimPrefix(c.CommandPath(), root.Name()+" "))
			}
		}
	}
	const all = "All commands"
	sections := map[string]string{}
	for _, row := range slices.Sorted(maps.Keys(commands)) {
		title := strings.Join(commands[row], ", ")
		if title == root.Name() {
			title = all
		}
		sections[title] += row
	}
	rank := func(title string) int {
		return slices.Index([]bool{title == all, strings.Contains(title, "serve"), !strings.HasPrefix(title, "bench"), true}, true)
	}
	var text strings.Builder
	for _, title := range slices.SortedFunc(maps.Keys(sections), func(a, b string) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(a, b)) }) {
		heading := title
		if strings.Count(title, ",") > 3 { // too long for a heading
			first, _, _ := strings.Cut(strings.TrimPrefix(sections[title], "| `"), "`")
			heading = "Commands with " + first + "\n\n" + title
		}
		fmt.Fprintf(&text, "\n## %s\n\n| flag, variable | default | meaning |\n|---|---|---|\n%s", heading, sections[title])
	}
	doctest.Generated(t, "../../../../docs/reference/settings.md", text.String())
}

func settingRow(f *pflag.Flag) string {
	_, usage := pflag.UnquoteUsage(f)
	value := settings.EffectiveValue(f)
	usage = strings.NewReplacer(" ("+settings.VariableOf(f.Name)+")", "", " (default "+value+")", "", " (default: "+value+")", "").Replace(usage)
	return fmt.Sprintf("| `--%s`, `%s` | %s | %s |\n", f.Name, settings.VariableOf(f.Name), doctest.Cell(strings.Trim(value, "[]")), doctest.Cell(usage))
}

// The page begins with a table of the top-level commands for each job. Each command then has a section, in that order.
// The shared flags come last.
func TestReferenceOfCommands(t *testing.T) {
	t.Parallel()
	root := newRoot(nil)
	documented := slices.DeleteFunc(settings.CommandsOf(root), func(c *cobra.Command) bool { return !isListed(c) })
	shared := sharedFlagsOf(t, root)
	var contents, sections strings.Builder
	written := 0
	for _, job := range jobs {
		fmt.Fprintf(&contents, "\n%s\n\n| command | purpose |\n|---|---|\n", job.title)
		for _, top := range named(root, strings.Fields(job.commands)) {
			if !slices.Contains(documented, top) {
				continue
			}
			contents.WriteString(commandRow(top))
			for _, c := range slices.DeleteFunc(settings.CommandsOf(top), func(c *cobra.Command) bool { return !isListed(c) }) {
				sections.WriteString(commandSection(c, shared))
				written++
			}
		}
	}
	if written != len(documented) {
		t.Errorf("the page has %d of %d commands: add the others to the jobs of the help", written, len(documented))
	}
	printed := map[string]int{}
	for line := range strings.Lines(sections.String()) {
		if strings.HasPrefix(line, "| `-") {
			printed[line]++
		}
	}
	for row, n := range printed {
		if n > 3 {
			t.Errorf("%d commands repeat this flag: add it to flagSets: %s", n, row)
		}
	}
	doctest.Generated(t, "../../../../docs/reference/cli.md", contents.String()+sections.String()+shared.section())
}

// flagSets are the flags that the page explains once. Their rows come from the model command. Another command links to
// the set for each flag whose row is the same, so a flag with another meaning or default stays with its command.
var flagSets = []struct{ title, model, flags string }{
	{"Flags for outboxes", "events skip", "outbox all-outboxes"},
	{"Flags for lists", "events ls", "all cursor export limit"},
	{"Flags for filters", "events skip", "aggregate-id aggregate-type error-code error-text exhausted failed-since group key postponed since status subscriber tenant trace-id type until variant"},
	{"Flags for filters of compensation commands", "commands ls", "type"},
	{"Flags for actions", "events skip", "idempotency-key if-match reason yes"},
	{"Flags for the audit log", "subs rm", "reason"},
	{"Flags for bulk jobs", "events skip", "detach per-second"},
	{"Flags for replays", "events replay", "dry-run leave-out-overtaken reset-attempts"},
	{"Flags for enqueueing", "events enqueue", "aggregate-id aggregate-type content-type header key max-attempts not-before payload payload-file subscriber trace-id type"},
	{"Flags for webhook endpoints", "webhooks create", "all-tenants batch ca-file client-cert-file client-key-file concurrency content-type disable-after header match max-attempts method name " +
		"oauth-audience oauth-client-id oauth-scope oauth-secret-file oauth-token-url rate request-timeout retry-client-errors signature-scheme signing success-status-max success-status-min tenant topic transform type url"},
	{"Flags for notification rules", "rules create", "dedupe-window disabled name pagerduty-key-file secret-file source subscriber to type"},
}

// sharedFlags maps the row of a shared flag to the title of its set.
type sharedFlags map[string]string

func sharedFlagsOf(t *testing.T, root *cobra.Command) sharedFlags {
	t.Helper()
	shared := sharedFlags{}
	for _, set := range flagSets {
		model, _, err := root.Find(strings.Fields(set.model))
		if err != nil {
			t.Fatal(err)
		}
		flags := listedFlags(model)
		for name := range strings.FieldsSeq(set.flags) {
			if flags[name] == nil {
				t.Fatalf("%s has no flag --%s: correct flagSets", set.model, name)
			}
			shared[flagRow(flags[name])] = set.title
		}
	}
	return shared
}

func (s sharedFlags) section() string {
	var text strings.Builder
	text.WriteString("\n## Shared flags\n\nA command takes only those of these flags that its own section names.\n")
	for _, set := range flagSets {
		rows := slices.DeleteFunc(slices.Sorted(maps.Keys(s)), func(row string) bool { return s[row] != set.title })
		fmt.Fprintf(&text, "\n### %s\n\n%s\n", set.title, flagTable(rows))
	}
	return text.String()
}

// isListed reports whether the help leads to a command.
func isListed(c *cobra.Command) bool {
	return c.HasParent() && c.IsAvailableCommand() && (!c.Parent().HasParent() || isListed(c.Parent()))
}

func commandRow(c *cobra.Command) string {
	return fmt.Sprintf("| [`%s`](#%s) | %s |\n", pathOf(c), strings.ReplaceAll(c.CommandPath(), " ", "-"), doctest.Cell(c.Short))
}

func commandSection(c *cobra.Command, shared sharedFlags) string {
	level := "##"
	if c.Parent().HasParent() {
		level = "###"
	}
	summary, details, _ := strings.Cut(cmp.Or(c.Long, c.Short+"."), "\n\n")
	parts := append([]string{level + " " + c.CommandPath()}, helpParagraphs(summary)...)
	if c.HasAvailableSubCommands() {
		table := "| command | purpose |\n|---|---|\n"
		for _, sub := range c.Commands() {
			if isListed(sub) {
				table += commandRow(sub)
			}
		}
		parts = append(parts, helpParagraphs(details)...)
		parts = append(parts, strings.TrimSuffix(table, "\n"))
	} else {
		parts = append(parts, "Usage: `"+strings.TrimSuffix(c.UseLine(), " [flags]")+"`")
		if example := examples[pathOf(c)]; example != "" {
			parts = append(parts, "```sh\n"+example+"\n```")
		}
		parts = append(parts, helpParagraphs(details)...)
		parts = append(parts, flagParagraphs(c, shared)...)
	}
	return "\n" + strings.Join(parts, "\n\n") + "\n"
}

// helpParagraphs converts a text of the help to Markdown. A paragraph with indented lines keeps its layout.
func helpParagraphs(text string) (paragraphs []string) {
	for p := range strings.SplitSeq(text, "\n\n") {
		p = strings.Trim(p, "\n")
		switch {
		case strings.Contains("\n"+p, "\n "):
			paragraphs = append(paragraphs, "```text\n"+p+"\n```")
		case p != "":
			paragraphs = append(paragraphs, doctest.Cell(p))
		}
	}
	return paragraphs
}

// listedFlags returns the flags that a command's section names.
func listedFlags(c *cobra.Command) map[string]*pflag.Flag {
	flags := map[string]*pflag.Flag{}
	add := func(f *pflag.Flag) {
		if !f.Hidden && f.Name != "help" && !isConnectionFlag(c.Root(), f.Name) {
			flags[f.Name] = f
		}
	}
	c.InheritedFlags().VisitAll(add)
	c.LocalFlags().VisitAll(add)
	return flags
}

// flagParagraphs returns a table of a command's own flags. It only names the shared flags and the settings, with links.
func flagParagraphs(c *cobra.Command, shared sharedFlags) (paragraphs []string) {
	flags := listedFlags(c)
	var rows, settingNames []string
	sharedNames := map[string][]string{} // by the set's title
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		row := flagRow(flags[name])
		switch title := shared[row]; {
		case settings.FlagsOf(c)[name] != nil:
			settingNames = append(settingNames, "`--"+name+"`")
		case title != "":
			sharedNames[title] = append(sharedNames[title], "`--"+name+"`")
		default:
			rows = append(rows, row)
		}
	}
	if len(rows) > 0 {
		paragraphs = append(paragraphs, flagTable(rows))
	}
	var links []string
	for _, set := range flagSets {
		if names := sharedNames[set.title]; len(names) > 0 {
			links = append(links, fmt.Sprintf("[%s](#%s)", strings.Join(names, ", "), strings.ReplaceAll(strings.ToLower(set.title), " ", "-")))
		}
	}
	if len(links) > 0 {
		paragraphs = append(paragraphs, "Shared flags: "+strings.Join(links, "; "))
	}
	if len(settingNames) > 0 {
		paragraphs = append(paragraphs, "[Settings](settings.md): "+strings.Join(settingNames, ", "))
	}
	return paragraphs
}

func flagTable(rows []string) string {
	return "| flag | meaning |\n|---|---|\n" + strings.Join(rows, "\n")
}

// flagRow splits the flag's line of the help, so that both show the same type and default.
func flagRow(f *pflag.Flag) string {
	only := pflag.NewFlagSet("", pflag.ContinueOnError)
	only.AddFlag(f)
	name, meaning, _ := strings.Cut(strings.TrimSpace(flagLines(func(*pflag.Flag) bool { return true }, only)), "   ")
	return fmt.Sprintf("| `%s` | %s |", doctest.Cell(name), doctest.Cell(strings.Join(strings.Fields(meaning), " ")))
}
