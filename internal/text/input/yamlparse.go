package input

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

var looksLikeJSON = regexp.MustCompile(`^\s*\{\s*"`)

// parse returns the top node of each document. Its errors name the line, and suggest a fix for typical editing and
// pasting mistakes.
func (f YAML) parse(text string, content Content) ([]*yaml.Node, error) {
	notJSON := CheckJSON([]byte(text))
	if notJSON == nil { // the YAML parser refuses some valid JSON, such as escaped emoji
		p := jsonParser{Decoder: json.NewDecoder(strings.NewReader(text)), text: text, line: 1}
		p.UseNumber()
		return []*yaml.Node{p.node()}, nil
	}
	lines := strings.Split(text, "\n")
	var errs []error
	for i, line := range lines {
		problem := encodingProblem(line)
		if problem == "" && (content == Settings || isFence(line) && line[0] != ' ') {
			problem = pasteProblem(line)
		}
		if problem != "" && len(errs) < 10 {
			errs = append(errs, fmt.Errorf("%s:%d: %s", f.Path, i+1, problem))
		}
	}
	if len(errs) > 0 {
		return nil, errors.Join(errs...)
	}
	documents, err := parseDocuments(text)
	switch {
	case err == nil:
		return documents, nil
	case looksLikeJSON.MatchString(text):
		return nil, fmt.Errorf("%s:%d:%d: is not valid JSON: %s", f.Path, notJSON.Line, notJSON.Column, notJSON.Reason)
	}
	n := firstInvalidLine(lines, err)
	for i := max(n-2, 0); i < n; i++ { // a damaged name is a valid value, so the parser may fail a line later
		if problem := pasteProblem(lines[i]); problem != "" && !isFence(lines[i]) {
			return nil, fmt.Errorf("%s:%d: %s", f.Path, i+1, problem)
		}
	}
	return nil, fmt.Errorf("%s:%d: is not valid YAML: %s", f.Path, n, syntaxAdvice(lines[n-1], err))
}

// escapedSlashPlaceholder is a private-use character that replaces the backslash of the escape \/ during parsing. YAML
// 1.2 has that escape, but the parser does not support it.
const escapedSlashPlaceholder = "\U0010FFFD"

var markSlashes = strings.NewReplacer(`\\`, `\\`, `\/`, escapedSlashPlaceholder+"/")

func parseDocuments(text string) (documents []*yaml.Node, err error) {
	for decoder := yaml.NewDecoder(strings.NewReader(markSlashes.Replace(text))); ; {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return documents, nil
		} else if err != nil {
			return nil, err
		}
		unmarkSlashes(&document)
		documents = append(documents, document.Content...)
	}
}

func unmarkSlashes(n *yaml.Node) {
	slash := `\/`
	if n.Style&yaml.DoubleQuotedStyle != 0 {
		slash = "/"
	}
	n.Value = strings.ReplaceAll(n.Value, escapedSlashPlaceholder+"/", slash)
	for _, child := range n.Content {
		unmarkSlashes(child)
	}
}

// A jsonParser converts valid JSON to YAML nodes.
type jsonParser struct {
	*json.Decoder
	text         string
	offset, line int
}

func (p *jsonParser) node() *yaml.Node {
	token, _ := p.Token() // no error is possible: the text is valid JSON
	end := int(p.InputOffset())
	p.line += strings.Count(p.text[p.offset:end], "\n")
	p.offset = end
	n := &yaml.Node{Kind: yaml.ScalarNode, Line: p.line, Value: fmt.Sprint(token)}
	switch token := token.(type) {
	case nil:
		n.Tag = "!!null"
		n.Value = "null"
	case string:
		n.Tag = "!!str"
		n.Style = yaml.DoubleQuotedStyle
	case json.Delim:
		n.Kind = yaml.SequenceNode
		n.Value = ""
		if token == '{' {
			n.Kind = yaml.MappingNode
		}
		for p.More() {
			n.Content = append(n.Content, p.node())
		}
		_, _ = p.Token() // consume the closing bracket
	}
	n.Tag = n.ShortTag()
	return n
}
