package main

import (
	_ "embed"
	"errors"
	"strings"
)

// The text between these markers in README.md describes a checkout. A release replaces it with start.md.
const startBegins, startEnds = "<!-- start -->\n", "<!-- /start -->\n"

//go:embed start.md
var start string

func publishedReadme(text []byte, module, version string) ([]byte, error) {
	before, rest, begins := strings.Cut(string(text), startBegins)
	_, after, ends := strings.Cut(rest, startEnds)
	if !begins || !ends {
		return nil, errors.New("README.md lacks the comments around its part about a checkout")
	}
	return []byte(before + startBegins + strings.NewReplacer("MODULE", module, "VERSION", version).Replace(start) + startEnds + after), nil
}
