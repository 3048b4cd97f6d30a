package main

import (
	"bytes"
	"cmp"
	"fmt"
	"go/format"
	"go/parser"
	"go/token"
	"path"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/mod/modfile"
	"golang.org/x/mod/module"
)

// A renaming changes a module's path in go.mod files, in imports, and in any text that names one of its packages.
type renaming struct {
	old, new    string
	packagePath *regexp.Regexp // matches the old path only before one of the module's top-level folders
}

func newRenaming(old, new string, files []string) renaming {
	var folders []string
	seen := map[string]bool{}
	for _, name := range files {
		if folder, _, nested := strings.Cut(name, "/"); nested && !seen[folder] && path.Ext(name) == ".go" {
			seen[folder] = true
			folders = append(folders, regexp.QuoteMeta(folder))
		}
	}
	// The old path must not be the end of a longer word, path or host, as in /var/lib/jetmesh/admin.
	return renaming{old, new, regexp.MustCompile(`(^|[^\w./:@~$}-])` + regexp.QuoteMeta(old) + `(/(?:` + strings.Join(folders, "|") + `))\b`)}
}

// path returns the new path of the module, or of a package or nested module in it. Other paths are unchanged.
func (r renaming) path(p string) string {
	if rest, ok := strings.CutPrefix(p, r.old); ok && (rest == "" || rest[0] == '/') {
		return r.new + rest
	}
	return p
}

func (r renaming) file(name string, text []byte) ([]byte, error) {
	if !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0 {
		return text, nil
	}
	var err error
	switch {
	case path.Base(name) == "go.mod":
		return r.goMod(name, text)
	case path.Ext(name) == ".go":
		if text, err = r.imports(name, text); err != nil {
			return nil, err
		}
	}
	renamed := r.packagePath.ReplaceAll(text, []byte("${1}"+strings.ReplaceAll(r.new, "$", "$$")+"${2}"))
	if path.Ext(name) != ".go" {
		return renamed, nil
	}
	if renamed, err = format.Source(renamed); err != nil { // re-sort the renamed imports
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return renamed, nil
}

// imports renames imports of the module's root package. Its path alone is a common word, so packagePath does not match
// it.
func (r renaming) imports(name string, text []byte) ([]byte, error) {
	set := token.NewFileSet()
	file, err := parser.ParseFile(set, name, text, parser.ImportsOnly)
	if err != nil {
		return nil, err
	}
	var out []byte
	end := 0
	for _, spec := range file.Imports {
		imported, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			return nil, err
		}
		if imported != r.old {
			continue
		}
		at := set.Position(spec.Path.Pos()).Offset
		out = append(append(out, text[end:at]...), strconv.Quote(r.new)...)
		end = at + len(spec.Path.Value)
	}
	return append(out, text[end:]...), nil
}

func (r renaming) goMod(name string, text []byte) ([]byte, error) {
	file, err := modfile.Parse(name, text, nil)
	if err != nil {
		return nil, err
	}
	for _, statement := range file.Syntax.Stmt {
		var lines []*modfile.Line
		switch s := statement.(type) {
		case *modfile.Line:
			lines = []*modfile.Line{s}
		case *modfile.LineBlock:
			lines = s.Line
		}
		for _, line := range lines {
			for i, word := range line.Token {
				if i > 0 && word == "v0.0.0" && line.Token[i-1] == r.new {
					_, major, _ := module.SplitPathVersion(r.new)
					word = cmp.Or(module.PathMajorPrefix(major), "v0") + ".0.0"
				}
				line.Token[i] = r.path(word)
			}
		}
	}
	file.SortBlocks()
	return modfile.Format(file.Syntax), nil
}
