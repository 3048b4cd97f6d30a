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
	"jetmesh/internal/testkit/doctest"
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
func TestReferenceOfCommands(t *testing.T) {
	t.Parallel()
	root := newRoot(nil)
	documented := slices.DeleteFunc(settings.CommandsOf(root), func(c *cobra.Command) bool { return !isListed(c) })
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
				sections.WriteString(commandSection(c))
				written++
			}
		}
	}
	if written != len(documented) {
		t.Errorf("the page has %d of %d commands: add the others to the jobs of the help", written, len(documented))
	}
	doctest.Generated(t, "../../../../docs/reference/cli.md", contents.String()+sections.String())
}

// isListed reports whether the help leads to a command.
func isListed(c *cobra.Command) bool {
	return c.HasParent() && c.IsAvailableCommand() && (!c.Parent().HasParent() || isListed(c.Parent()))
}

func commandRow(c *cobra.Command) string {
	return fmt.Sprintf("| [`%s`](#%s) | %s |\n", pathOf(c), strings.ReplaceAll(c.CommandPath(), " ", "-"), doctest.Cell(c.Short))
}

func commandSection(c *cobra.Command) string {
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
		parts = append(parts, flagParagraphs(c)...)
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

// flagParagraphs returns a table of a command's own flags. It only names the settings, which have a page of their own.
func flagParagraphs(c *cobra.Command) (paragraphs []string) {
	flags := map[string]*pflag.Flag{}
	add := func(f *pflag.Flag) {
		if !f.Hidden && f.Name != "help" && !isConnectionFlag(c.Root(), f.Name) {
			flags[f.Name] = f
		}
	}
	c.InheritedFlags().VisitAll(add)
	c.LocalFlags().VisitAll(add)
	var rows, settingNames []string
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		if settings.FlagsOf(c)[name] != nil {
			settingNames = append(settingNames, "`--"+name+"`")
		} else {
			rows = append(rows, flagRow(flags[name]))
		}
	}
	if len(rows) > 0 {
		paragraphs = append(paragraphs, "| flag | meaning |\n|---|---|\n"+strings.Join(rows, "\n"))
	}
	if len(settingNames) > 0 {
		paragraphs = append(paragraphs, "[Settings](settings.md): "+strings.Join(settingNames, ", "))
	}
	return paragraphs
}

// flagRow splits the flag's line of the help, so that both show the same type and default.
func flagRow(f *pflag.Flag) string {
	only := pflag.NewFlagSet("", pflag.ContinueOnError)
	only.AddFlag(f)
	name, meaning, _ := strings.Cut(strings.TrimSpace(flagLines(func(*pflag.Flag) bool { return true }, only)), "   ")
	return fmt.Sprintf("| `%s` | %s |", doctest.Cell(name), doctest.Cell(strings.Join(strings.Fields(meaning), " ")))
}
