package repotest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"jetmesh/internal/lab/testkit/doctest"
)

// logAreas are the sections of docs/reference/logs.md. A line belongs to the area with the longest prefix of its file.
var logAreas = []struct{ title, prefixes string }{
	{"Connections", "internal/natsx/natsconn internal/pg mesh/connect internal/engine/connection"},
	{"Relay", "outbox internal/outbox internal/operator internal/upkeep"},
	{"Handlers", "mesh internal/engine internal/obs internal/outbox/inbox outbox/service"},
	{"Topics", "internal/outbox/topiclog internal/engine/consume/registrar internal/engine/consume/readmodel"},
	{"Scheduled events", "outbox/recur internal/outbox/recurrer internal/outbox/relay/maintain_sched"},
	{"Commands", "saga/command"},
	{"Sagas", "saga"},
	{"Flows", "saga/flow"},
	{"Webhooks", "webhook internal/webhooks"},
	{"Admin API", "admin internal/console internal/operator/backup"},
	{"Embedded NATS", "admin/embedded"},
	{"The jetmesh command", "cmd internal/devserver internal/diagnose/health"},
}

func logArea(file string) (title string) {
	longest := 0
	for _, area := range logAreas {
		for prefix := range strings.FieldsSeq(area.prefixes) {
			if strings.HasPrefix(file, prefix) && len(prefix) > longest {
				title, longest = area.title, len(prefix)
			}
		}
	}
	return title
}

// The page has each warning and error of the source, and the other lines that testdata/loglines.yaml explains.
// Advice has a page of its own.
func TestReferenceOfLogLines(t *testing.T) {
	notes, lines := logNotes(t), logLines(t)
	advicePage := string(readFile(t, "../../../docs/reference/advice.md"))
	for message := range notes {
		if lines[message] == nil {
			t.Errorf("testdata/loglines.yaml explains %q, which nothing logs", message)
		}
	}
	rows := map[string]string{}
	for _, message := range slices.Sorted(maps.Keys(lines)) {
		line := lines[message]
		switch area := logArea(line.file); {
		case !line.warns && notes[message] == "", strings.Contains(advicePage, "| "+message+" |"):
		case line.advice:
			t.Errorf("%s logs the advice %q, which docs/reference/advice.md does not explain", line.file, message)
		case area == "":
			t.Errorf("%s logs %q: add its package to logAreas", line.file, message)
		default:
			fields := strings.Join(slices.Sorted(maps.Keys(line.fields)), ", ")
			rows[area] += fmt.Sprintf("| %s | %s | %s |\n", doctest.Cell(message), fields, strings.ReplaceAll(notes[message], "](docs/", "](../"))
		}
	}
	var text strings.Builder
	for _, area := range logAreas {
		if rows[area.title] == "" {
			t.Errorf("no line was found for the area %s", area.title)
		}
		fmt.Fprintf(&text, "\n## %s\n\n| message | fields | what it means, and what to do |\n|---|---|---|\n%s", area.title, rows[area.title])
	}
	doctest.Generated(t, "../../../docs/reference/logs.md", text.String())
}

// logNotes returns the written explanations, by message.
func logNotes(t *testing.T) map[string]string {
	t.Helper()
	var groups []struct {
		Lines []string
		Note  string
	}
	if err := yaml.Unmarshal(readFile(t, "testdata/loglines.yaml"), &groups); err != nil {
		t.Fatal(err)
	}
	notes := map[string]string{}
	for _, g := range groups {
		for _, message := range g.Lines {
			notes[message] = strings.TrimSpace(notes[message] + " " + g.Note)
		}
	}
	return notes
}

// A logLine is what the source says about a message, in all places that log it.
type logLine struct {
	file   string // the first of those places
	fields map[string]bool
	warns  bool // it is a warning or an error
	advice bool
}

// logLines returns the product's log lines of all levels, by message.
func logLines(t *testing.T) map[string]*logLine {
	t.Helper()
	lines := map[string]*logLine{}
	for _, dir := range packages {
		if within(dir, "internal/lab", "internal/bench") {
			continue
		}
		files, err := filepath.Glob("../../../" + dir + "/*.go")
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range files {
			if strings.HasSuffix(name, "_test.go") {
				continue
			}
			file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			eachLogEntry(file, func(message string, entry ast.Expr) {
				if lines[message] == nil {
					lines[message] = &logLine{file: dir + "/" + filepath.Base(name), fields: map[string]bool{}}
				}
				lines[message].add(entry)
			})
		}
	}
	return lines
}

// eachLogEntry visits each call of Msg with a literal. entry is the expression that builds the log entry.
func eachLogEntry(file *ast.File, visit func(message string, entry ast.Expr)) {
	defined := map[string]ast.Expr{}
	for n := range ast.Preorder(file) {
		if assign, ok := n.(*ast.AssignStmt); ok && assign.Tok == token.DEFINE {
			defined[assign.Lhs[0].(*ast.Ident).Name] = assign.Rhs[0]
		}
		method, message := methodAndLiteral(n)
		if method == nil || method.Sel.Name != "Msg" || message == "" {
			continue
		}
		entry := method.X
		if variable, ok := entry.(*ast.Ident); ok && defined[variable.Name] != nil {
			entry = defined[variable.Name]
		}
		visit(message, entry)
	}
}

// methodAndLiteral returns the method that n calls, if any, and its first argument if that is a string literal.
func methodAndLiteral(n ast.Node) (method *ast.SelectorExpr, text string) {
	call, ok := n.(*ast.CallExpr)
	if !ok || len(call.Args) == 0 {
		return nil, ""
	}
	method, _ = call.Fun.(*ast.SelectorExpr)
	if literal, ok := call.Args[0].(*ast.BasicLit); ok && literal.Kind == token.STRING {
		text, _ = strconv.Unquote(literal.Value) // the parser has checked it
	}
	return method, text
}

var fieldMethod = regexp.MustCompile(`^(Strs?|Stringer|(Int|Uint|Float)\d*|Bool|Dur|Time|AnErr|Any|Interface|Bytes)$`)

// add reads the level and the fields from the expression that builds an entry.
func (l *logLine) add(entry ast.Expr) {
	names := map[string]bool{}
	for n := range ast.Preorder(entry) {
		if id, ok := n.(*ast.Ident); ok {
			names[id.Name] = true
		}
		if method, key := methodAndLiteral(n); method != nil && key != "" && fieldMethod.MatchString(method.Sel.Name) {
			l.fields[key] = true
		}
	}
	uses := func(list ...string) bool {
		return slices.ContainsFunc(list, func(name string) bool { return names[name] })
	}
	logsFault := uses("Retry", "logFault", "LogFault")
	if logsFault || uses("Err", "LogTransient") {
		l.fields["error"] = true
	}
	if (logsFault || uses("Warn", "WarnOnce", "Error", "WarnLevel", "ErrorLevel")) && !uses("DebugLevel") {
		l.warns = true
	}
	if uses("advice") {
		l.advice = true
	}
}

// manual is the text of all pages in the folders of docs.
func manual(t *testing.T) (text []byte) {
	t.Helper()
	pages, err := filepath.Glob("../../../docs/*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range pages {
		page, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		text = append(text, page...)
	}
	return text
}

func TestManualExplainsEveryCodeOfAdvice(t *testing.T) {
	source, err := os.ReadFile("../../obs/advice/codes.go")
	if err != nil {
		t.Fatal(err)
	}
	page, codes := string(manual(t)), regexp.MustCompile(`Code = "(.+)"`).FindAllSubmatch(source, -1)
	for _, code := range codes {
		if !strings.Contains(page, "| `"+string(code[1])+"` |") {
			t.Errorf("the manual lacks %s", code[1])
		}
	}
	if len(codes) == 0 {
		t.Error("no codes were found")
	}
}
