package main

import (
	"go/parser"
	"go/token"
	"testing"
)

func TestHeadersMayOnlyDeclareAndCheckErrors(t *testing.T) {
	for statement, refused := range map[string]bool{
		`if x > 0 {}`:                                false,
		`if x := f(); x > 0 {}`:                      false,
		`if x, err = f(); err != nil {}`:             false,
		`if closeErr = f(); closeErr != nil {}`:      false,
		`switch x, err = f(); { case err != nil: }`:  false,
		`for i = 0; i < 3; i++ {}`:                   false,
		`if x = f(); x > 0 {}`:                       true,
		`if h.State, h.Level = f(); h.Count > 0 {}`:  true,
		`if x, err = f(); x > 0 {}`:                  true,
		`if x, err = 1, f(); err != nil {}`:          true,
		`if sort(x); x[0] > 3 {}`:                    true,
		`if n++; n > 3 {}`:                           true,
		`if a {} else if n += 2; n > 3 {}`:           true,
		`switch done.Run = now.Run; {}`:              true,
		`switch x = f(); x {}`:                       true,
		`switch x = f(); x.(type) {}`:                true,
		`go func() { if x, ok = m[key]; !ok {} }()`:  true,
		`switch x, err = f(); { default: print(x) }`: true,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p\nfunc _() {"+statement+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(headersWithEffects(file)) > 0; got != refused {
			t.Errorf("%s: refused is %t, want %t", statement, got, refused)
		}
	}
}
