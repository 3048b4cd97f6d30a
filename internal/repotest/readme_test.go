package repotest

import (
	"os"
	"strings"
	"testing"
)

func TestREADMEShowsTheProgramThatIsCompiled(t *testing.T) {
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	program, err := os.ReadFile("../../examples/hello/main.go")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(readme), "```go\n"+string(program)+"```\n") {
		t.Error("README.md shows another program than examples/hello/main.go")
	}
	if n := strings.Count(string(program), "\n"); n > 60 {
		t.Errorf("the program has %d lines; want at most 60", n)
	}
}

func TestServicesPageShowsCodeThatIsTested(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/examples.md")
	if err != nil {
		t.Fatal(err)
	}
	code, err := os.ReadFile("../../examples/answers/answers.go")
	if err != nil {
		t.Fatal(err)
	}
	blocks := strings.Split(string(page), "```go\n")[1:]
	for _, block := range blocks {
		if block, _, _ = strings.Cut(block, "```"); !strings.Contains(string(code), block) {
			t.Errorf("examples/answers/answers.go has another form of\n%s", block)
		}
	}
	if len(blocks) < 3 {
		t.Errorf("%d blocks of code", len(blocks))
	}
}
