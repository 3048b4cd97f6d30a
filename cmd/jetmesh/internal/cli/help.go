package cli

import (
	"regexp"
	"strings"

	"jetmesh/cmd/jetmesh/internal/operate"
)

// helpRow matches the help line of a flag or subcommand, up to its description. Examples do not match, so they stay
// unwrapped and can be copied.
var helpRow = regexp.MustCompile(`^(  (-\w, |    )--\S+( \S+)?|  [a-z-]+)  +`)

// fitHelp makes a help text fit a terminal.
func fitHelp(text string, width int) string {
	paragraphs := strings.Split(text, "\n\n")
	for i, p := range paragraphs {
		body := strings.TrimSuffix(p, "\n")
		lines := strings.Split(body, "\n")
		if !strings.Contains("\n"+p, "\n ") {
			lines = []string{strings.Join(lines, " ")}
		}
		for j, line := range lines {
			name := helpRow.FindString(line)
			switch {
			case len(name) > width/2: // a long name: put the description on the next line
				lines[j] = strings.TrimRight(name, " ") + "\n" + operate.Wrap(strings.Repeat(" ", 10)+line[len(name):], 10, width)
			case name != "" || !strings.HasPrefix(line, " "):
				lines[j] = operate.Wrap(line, len(name), width)
			}
		}
		paragraphs[i] = strings.Join(lines, "\n") + p[len(body):]
	}
	return strings.Join(paragraphs, "\n\n")
}
