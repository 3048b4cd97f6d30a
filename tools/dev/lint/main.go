package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"strings"
)

func main() {
	status := 0
	for _, name := range os.Args[1:] {
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, name, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(2)
		}
		for _, at := range headersWithEffects(file) {
			fmt.Fprintf(os.Stderr, "%s: this header does more than declare and test: move its first statement to a line of its own\n", files.Position(at))
			status = 1
		}
	}
	os.Exit(status)
}

// headersWithEffects returns the positions of the refused init statements. Generated files have none.
func headersWithEffects(file *ast.File) (found []token.Pos) {
	if ast.IsGenerated(file) {
		return nil
	}
	for node := range ast.Preorder(file) {
		switch init, test := header(node); init := init.(type) {
		case nil:
		case *ast.AssignStmt:
			if init.Tok != token.DEFINE && !checksError(init, test) {
				found = append(found, init.Pos())
			}
		default:
			found = append(found, init.Pos())
		}
	}
	return found
}

// header returns the init statement of an if or a switch, and the first expression that it tests.
func header(node ast.Node) (init ast.Stmt, test ast.Expr) {
	switch s := node.(type) {
	case *ast.IfStmt:
		return s.Init, s.Cond
	case *ast.TypeSwitchStmt:
		return s.Init, nil
	case *ast.SwitchStmt:
		if s.Tag == nil && len(s.Body.List) > 0 {
			if first := s.Body.List[0].(*ast.CaseClause); len(first.List) > 0 {
				return s.Init, first.List[0]
			}
		}
		return s.Init, s.Tag
	}
	return nil, nil
}

// checksError reports whether a statement assigns the results of one call, the last of them an error that test reads.
func checksError(assign *ast.AssignStmt, test ast.Expr) bool {
	last, ok := assign.Lhs[len(assign.Lhs)-1].(*ast.Ident)
	if !ok || test == nil || len(assign.Rhs) > 1 {
		return false
	}
	if last.Name != "err" && !strings.HasSuffix(last.Name, "Err") {
		return false
	}
	for node := range ast.Preorder(test) {
		if name, ok := node.(*ast.Ident); ok && name.Name == last.Name {
			return true
		}
	}
	return false
}
