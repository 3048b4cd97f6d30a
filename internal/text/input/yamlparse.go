package input

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
	"go.yaml.in/yaml/v4/plugin/aliasdata"
)

// parse returns the top node of each document.
func (f YAML) parse(text string) (tops []*yaml.Node, err error) {
	if at := invalidByte([]byte(text)); at >= 0 {
		line, column := position([]byte(text[:at]))
		return nil, f.errorf(line, "the byte in column %d is not UTF-8: save the file as UTF-8, or delete the byte", column)
	}
	if json.Valid([]byte(text)) {
		text = jsonString.ReplaceAllStringFunc(text, requote)
	}
	if at := strings.IndexFunc(text, isForbidden); at >= 0 { // the parser names no line for these
		line, column := position([]byte(text[:at]))
		c, _ := utf8.DecodeRuneInString(text[at:])
		return nil, f.errorf(line, "column %d holds the control character %U: delete it", column, c)
	}
	sharedAnchors, _ := aliasdata.New(aliasdata.WithStream(true)) // the documents count as one; this option is always valid
	var documents []yaml.Node
	err = yaml.Load([]byte(text), &documents, yaml.WithAllDocuments(), yaml.WithPlugin(sharedAnchors))
	if wrong, ok := errors.AsType[*yaml.LoadError](err); ok {
		return nil, f.explain(text, wrong)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Path, err)
	}
	for _, document := range documents {
		tops = append(tops, document.Content...)
	}
	return tops, nil
}

func isForbidden(c rune) bool {
	return unicode.IsControl(c) && !unicode.IsSpace(c) || c == '\v' || c == '\f' || c == 0xfffe || c == 0xffff
}

var jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// requote gives a JSON string the escapes that YAML knows. YAML lacks the surrogate pairs in which JSON escapes an emoji.
func requote(quoted string) string {
	var value string
	_ = json.Unmarshal([]byte(quoted), &value) // it is part of valid JSON
	return strconv.Quote(value)
}
