package cli

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// Messages, alerts, the console and the manual tell people what to type.
func TestSuggestedCommandsAndFlagsExist(t *testing.T) {
	t.Parallel()
	root, repository := newRoot(nil), os.DirFS("../../../..")
	skipped := []string{"node_modules", "dist", "testdata", "CHANGELOG.md", "upgrade.md"} // the last two name what was removed
	checked := 0
	err := fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if slices.Contains(skipped, entry.Name()) || name != "." && strings.HasPrefix(entry.Name(), ".") {
			if entry.IsDir() {
				return fs.SkipDir
			}
			return nil
		}
		for _, text := range textsOf(t, repository, name) {
			for _, line := range suggestedLines(text) {
				checked++
				if err := checkSuggestion(root, line); err != nil {
					t.Errorf("%s: jetmesh %s: %v", name, line, err)
				}
			}
		}
		return nil
	})
	if err != nil || checked < 500 {
		t.Errorf("checked %d command lines, want at least 500: %v", checked, err)
	}
}

func TestWrongSuggestionsAreFound(t *testing.T) {
	t.Parallel()
	root := newRoot(nil)
	for text, wrong := range map[string]bool{
		"run `jetmesh subs resend %s --subscriber %s`, not --force": false,
		"jetmesh keeps the order. See jetmesh subs.":                false,
		"run `jetmesh subs fill`":                                   true,
		"jetmesh subs fill %s":                                      true,
		"run `jetmesh docter`":                                      true,
		"see jetmesh doctor, then jetmesh events ls --name=%s":      true,
	} {
		if got := slices.ContainsFunc(suggestedLines(text), func(line string) bool { return checkSuggestion(root, line) != nil }); got != wrong {
			t.Errorf("%q counts as wrong: %t, want %t", text, got, wrong)
		}
	}
}

// bareCommand matches the start of a command line to which the program's name is added later, as in the overview.
var bareCommand = regexp.MustCompile(`^(commands|dead|events|recurring|sagas|scheduled|subs|webhooks) [a-z-]+ (%s|--)`)

// textsOf returns the strings of a Go file, or the whole of another file that people read.
func textsOf(t *testing.T, repository fs.FS, name string) (texts []string) {
	if !slices.Contains([]string{".go", ".json", ".md", ".sh", ".sql", ".ts", ".tsx", ".yaml"}, path.Ext(name)) || strings.HasSuffix(name, "_test.go") {
		return nil
	}
	source, err := fs.ReadFile(repository, name)
	if err != nil {
		t.Fatal(err)
	}
	if path.Ext(name) != ".go" {
		return []string{string(source)}
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(file, func(n ast.Node) bool {
		text := joinedString(n)
		if bareCommand.MatchString(text) && strings.Contains(text, " --") {
			text = "jetmesh " + text
		}
		texts = append(texts, text)
		return true
	})
	return slices.DeleteFunc(texts, func(text string) bool { return !strings.Contains(text, "jetmesh ") })
}

// joinedString returns the value of a sum of strings, with %s for each part that is no literal.
func joinedString(n ast.Node) string {
	switch n := n.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(n.Value); err == nil {
			return text
		}
	case *ast.BinaryExpr:
		if n.Op == token.ADD {
			return joinedString(n.X) + joinedString(n.Y)
		}
	}
	return "%s"
}

var (
	programName = regexp.MustCompile("(?:^|[\\s`'\"(>])jetmesh ")
	endOfLine   = regexp.MustCompile("[`\n|<)]|[.,;:](\\s|$)| # | && | jetmesh ")
	commandWord = regexp.MustCompile(`^[a-z][a-z-]*$`)
	flagWord    = regexp.MustCompile(`^\[?--([a-z][a-z0-9-]*)`)
)

// suggestedLines returns what follows each mention of the program. A line that is quoted as code keeps its closing quote.
func suggestedLines(text string) (lines []string) {
	for _, at := range programName.FindAllStringIndex(text, -1) {
		line := text[at[1]:]
		if end := endOfLine.FindStringIndex(line); end != nil {
			line = line[:end[0]]
		}
		if text[at[0]] == '`' && strings.HasPrefix(text[at[1]+len(line):], "`") {
			line += " `"
		}
		lines = append(lines, line)
	}
	return lines
}

// checkSuggestion takes a line for prose if it names no command, and has no quotes, flags or placeholders.
func checkSuggestion(root *cobra.Command, line string) error {
	cmd, words, quoted := root, strings.Fields(line), strings.HasSuffix(line, "`")
	for len(words) > 0 && cmd.HasSubCommands() && commandWord.MatchString(words[0]) && words[0] != "help" && words[0] != "completion" {
		i := slices.IndexFunc(cmd.Commands(), func(c *cobra.Command) bool { return c.Name() == words[0] || c.HasAlias(words[0]) })
		if i < 0 && !quoted && (cmd == root || !strings.Contains(line, "--") && !strings.Contains(line, "%")) {
			return nil
		}
		if i < 0 {
			return fmt.Errorf("%s has no command %s", cmd.CommandPath(), words[0])
		}
		cmd, words = cmd.Commands()[i], words[1:]
	}
	if cmd == root && !quoted {
		return nil
	}
	if cmd.HasSubCommands() && len(words) > 0 && !flagWord.MatchString(words[0]) {
		return nil // a placeholder stands for the command
	}
	for _, word := range words {
		if flag := flagWord.FindStringSubmatch(word); flag != nil && cmd.Flag(flag[1]) == nil && flag[1] != "help" && flag[1] != "version" {
			return fmt.Errorf("%s has no flag --%s", cmd.CommandPath(), flag[1])
		}
	}
	return nil
}
