package repotest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// The manual explains each warning and error that is logged. The message is a whole cell of a table, or begins
// an item of a list, in bold.
func TestPageNamesEveryWarning(t *testing.T) {
	page := string(manual(t))
	found := 0
	for _, dir := range packages {
		if within(dir, "internal/lab", "internal/testkit", "internal/devserver") {
			continue
		}
		files, err := filepath.Glob("../../" + dir + "/*.go")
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
			ast.Inspect(file, func(n ast.Node) bool {
				message, warns := logged(n)
				if !warns {
					return true
				}
				found++
				if !strings.Contains(page, "| "+message+" |") && !strings.Contains(page, "\n- **"+message+"**") {
					t.Errorf("%s logs %q, which the page does not explain", name, message)
				}
				return true
			})
		}
	}
	if found < 40 {
		t.Errorf("only %d warnings were found", found)
	}
}

// logged is the message of an entry, and whether it is a warning or an error: what builds the entry says so.
func logged(n ast.Node) (message string, warns bool) {
	call, ok := n.(*ast.CallExpr)
	if !ok || len(call.Args) != 1 {
		return "", false
	}
	end, ok := call.Fun.(*ast.SelectorExpr)
	text, isText := call.Args[0].(*ast.BasicLit)
	if !ok || !isText || end.Sel.Name != "Msg" {
		return "", false
	}
	debug := false
	ast.Inspect(end.X, func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok {
			switch id.Name {
			case "Warn", "WarnOnce", "Error", "WarnLevel", "ErrorLevel", "logFault", "Retry":
				warns = true
			case "DebugLevel":
				debug = true
			}
		}
		return true
	})
	message, err := strconv.Unquote(text.Value)
	return message, warns && !debug && err == nil
}

// manual is the text of all pages in the folders of docs.
func manual(t *testing.T) (text []byte) {
	t.Helper()
	pages, err := filepath.Glob("../../docs/*/*.md")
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
	source, err := os.ReadFile("../obs/advice/codes.go")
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
