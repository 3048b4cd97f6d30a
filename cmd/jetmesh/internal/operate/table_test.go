package operate

import (
	"strings"
	"testing"
	"time"
)

func listOf(t *testing.T, w *escaper, width int, rows ...[]any) string {
	t.Helper()
	var out strings.Builder
	w.w = &out
	table := &Table{w: w, width: width}
	table.Header("ID", "STATUS", "CONSUMER", "KEY", "ERROR", "CREATED")
	table.Terminal(Whole("ID"), Cut("STATUS", 10), Cut("CONSUMER", 10), Whole("KEY").Optional(2), Cut("ERROR", 12).Optional(1), Whole("CREATED").As("AGE"))
	for _, row := range rows {
		table.Row(row...)
	}
	if err := table.Flush(); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestListsHaveOneLineForEachRow(t *testing.T) {
	t.Parallel()
	at := time.Now().Add(-3 * time.Hour)
	rows := [][]any{
		{"0197c2f1", State("exhausted", "failed"), "mail", "key-1", "the mail server is away", at},
		{"0197c2f2", State("handled", "dispatched"), "mail", "key-2", "", at},
	}
	for width, want := range map[int]string{
		80: `
ID        STATUS     SUBSCRIBER  KEY    ERROR                    AGE
0197c2f1  exhausted  mail        key-1  the mail server is away  3h
0197c2f2  handled    mail        key-2  -                        3h
`,
		50: `
ID        STATUS     KEY    ERROR              AGE
0197c2f1  exhausted  key-1  the mail server …  3h
0197c2f2  handled    key-2  -                  3h
In every row: subscriber mail
`,
		40: `
ID        STATUS     ERROR           AGE
0197c2f1  exhausted  the mail serv…  3h
0197c2f2  handled    -               3h
In every row: subscriber mail
`,
		4: `
ID
0197c2f1
0197c2f2
In
every
row:
subscriber
mail
`,
	} {
		if got := listOf(t, &escaper{}, width, rows...); got != want[1:] {
			t.Errorf("width %d: got\n%swant%s", width, got, want)
		}
	}
}

func TestListsCountWideCharactersTwice(t *testing.T) {
	t.Parallel()
	got := listOf(t, &escaper{}, 44, []any{1, "failed", "邮件", "", "邮件服务器拒绝了这封邮件，请稍后再试", ""})
	want := "ID  STATUS  SUBSCRIBER  ERROR            AGE\n1   failed  邮件        邮件服务器拒绝…  -\n"
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestOnlyTonesBecomeColours(t *testing.T) {
	t.Parallel()
	got := listOf(t, &escaper{colour: true}, 100, []any{1, State("exhausted", ""), "\x1b[32m", "", "", ""}, []any{2, State("retrying", ""), "a", "", "", ""})
	want := "ID  STATUS     SUBSCRIBER  AGE\n1   \x1b[31mexhausted\x1b[0m  \\x1b[32m    -\n2   \x1b[33mretrying\x1b[0m   a           -\n"
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	for environ, want := range map[string]bool{"TERM=xterm": true, "TERM=xterm NO_COLOR=": true, "TERM=xterm NO_COLOR=1": false, "TERM=dumb": false, "": false} {
		if got := wantsColour(strings.Fields(environ)); got != want {
			t.Errorf("with %q: colour is %t", environ, got)
		}
	}
}

func TestReportsWrapAndCutNothing(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	table := &Table{w: &out, width: 24, header: []string{"SEQ", "ERROR"}}
	table.Row(1, "the mail server is away")
	want := "SEQ  ERROR\n1    the mail server is\n     away\n"
	if err := table.Flush(); err != nil || out.String() != want {
		t.Errorf("got %q, %v; want %q", &out, err, want)
	}
}
