package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

func TestReportShowsFailuresAndHowToRepeatThem(t *testing.T) {
	t.Parallel()
	tests := func(source string) *fstest.MapFile {
		return &fstest.MapFile{Data: []byte("package p\nimport \"testing\"\n" + source)}
	}
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"go.mod": {Data: []byte("module m\ngo 1.26\n")},
		"mixed/x_test.go": tests(`func TestGood(t *testing.T) { t.Log("chatter") }
			func TestBad(t *testing.T) { t.Run("case", func(t *testing.T) { t.Error("wrong sum") }) }
			func TestAbsent(t *testing.T) { t.Skip("needs a printer") }`),
		"crash/x_test.go": tests(`func TestCrash(t *testing.T) { go panic("out of paper"); select {} }`),
		"exit/x_test.go": {Data: []byte(`package p; import ("os"; "testing"; "time")
			var began = make(chan int)
			func TestHang(t *testing.T) { t.Parallel(); close(began); time.Sleep(time.Second); println("out of ink"); os.Exit(1) }
			func TestQuick(t *testing.T) { t.Parallel(); <-began }`)},
		"typo/x_test.go": tests(`func TestTypo(t *testing.T) { misspelt() }`),
		"untested/x.go":  {Data: []byte("package p\n")},
	})
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	r := newReport(&out, "make test")
	cmd := exec.CommandContext(t.Context(), "go", "test", "-json", "-vet=off", "-parallel=2", "./...")
	cmd.Dir = dir
	cmd.Stdout = r
	if cmd.Run() == nil {
		t.Fatal("the tests passed; want failures")
	}
	r.summarize(0)
	contains(t, out.String(), "wrong sum", "out of paper", "out of ink", "undefined: misspelt", "skipped m/mixed TestAbsent", "needs a printer",
		"make test PKG=m/mixed RUN='TestBad'\n", "make test PKG=m/crash RUN='TestCrash'\n", "make test PKG=m/typo\n", "2 passed, 4 failed, 1 skipped")
	if strings.Contains(out.String(), "chatter") || strings.Contains(out.String(), "no test files") {
		t.Errorf("got\n%s\nwant nothing about passed tests or untested packages", &out)
	}
}

func TestReportListsTimesWithTheSlowestFirst(t *testing.T) {
	t.Parallel()
	r := newReport(io.Discard, "make test")
	fmt.Fprint(r, `{"Action":"pass","Package":"p","Test":"TestQuick","Elapsed":0.25}
		{"Action":"fail","Package":"p","Test":"TestSlow/case","Elapsed":11}
		{"Action":"fail","Package":"p","Test":"TestSlow","Elapsed":12}
		{"Action":"fail","Package":"p","Elapsed":13.5}
	`)
	const want = "  13.50 p\n  12.00 p TestSlow\n   0.25 p TestQuick\n"
	if got := string(r.times()); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestCheckRunsEachStageOnceAfterAFailure(t *testing.T) {
	t.Parallel()
	script, err := filepath.Abs("../../../scripts/check.sh")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	const makefile = "one: ; @echo ran one; echo 'To repeat: make test PKG=p'; false\ntwo: ; @echo ran two; false\nthree: ; @echo ran three\n"
	if err := os.WriteFile(filepath.Join(dir, "Makefile"), []byte(makefile), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), script, "one", "two", "three")
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err == nil || strings.Count(string(out), "ran ") != 3 {
		t.Errorf("got %v and\n%s\nwant a failure after three stages", err, out)
	}
	contains(t, strings.Join(strings.Fields(string(out)), " "), "one FAILED", "two FAILED", "three passed", "failed: make test PKG=p make two")
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("got\n%s\nwant %q in it", text, part)
		}
	}
}
