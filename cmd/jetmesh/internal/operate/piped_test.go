package operate

import (
	"strings"
	"testing"
)

// Programs read columns by their place, and get them where they always were.
func TestColumnsHaveAnotherOrderOnATerminal(t *testing.T) {
	for width, want := range map[int]string{0: "ID  TYPE  STATUS\n1   mail  failed\n", 80: "ID  STATUS  TYPE\n1   failed  mail\n"} {
		var out strings.Builder
		table := &Table{w: &out, width: width}
		table.Header("ID", "STATUS", "TYPE")
		table.Piped("ID", "TYPE", "STATUS")
		table.Terminal(Whole("ID"), Whole("STATUS"), Whole("TYPE"))
		table.Row(1, "failed", "mail")
		if err := table.Flush(); err != nil || out.String() != want {
			t.Errorf("width %d: got %q, %v; want %q", width, out.String(), err, want)
		}
	}
}
