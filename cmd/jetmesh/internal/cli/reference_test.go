package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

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
