package input

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"
)

// A SyntaxError gives the position of a mistake in a text, and the reason. Lines and columns start at 1, and columns
// count characters.
type SyntaxError struct {
	Line, Column int
	Reason       string
}

func (e *SyntaxError) Error() string {
	return fmt.Sprintf("line %d, column %d: %s", e.Line, e.Column, e.Reason)
}

// JSON checks that data is one JSON value in an encoding that [Decode] accepts. It returns the value as UTF-8 without a
// byte order mark, but otherwise unchanged.
func JSON(data []byte) ([]byte, error) {
	data, wrong := Decode(data)
	if wrong == nil {
		wrong = CheckJSON(data)
	}
	if wrong != nil {
		return nil, wrong
	}
	return data, nil
}

// CheckJSON returns nil if data is one JSON value in UTF-8.
func CheckJSON(data []byte) *SyntaxError {
	if at := invalidByte(data); at >= 0 {
		return syntaxError(data, at, "this byte is not UTF-8: save the text as UTF-8")
	}
	if json.Valid(data) {
		return nil
	}
	// Append a NUL, so that the error for a truncated text points at its end and not at its last character.
	at := len(data)
	if wrong, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(append(data[:at:at], 0), new(struct{}))); ok {
		at = min(at, max(int(wrong.Offset)-1, 0))
	}
	return syntaxError(data, at, jsonAdvice(data[:at], data[at:]))
}

// invalidByte returns the index of the first byte that is not UTF-8, or -1.
func invalidByte(data []byte) int {
	if utf8.Valid(data) {
		return -1
	}
	for at := 0; ; {
		c, size := utf8.DecodeRune(data[at:])
		if c == utf8.RuneError && size == 1 {
			return at
		}
		at += size
	}
}

func syntaxError(data []byte, at int, reason string) *SyntaxError {
	line, column := position(data[:at])
	return &SyntaxError{Line: line, Column: column, Reason: reason}
}

// position returns the line and column of the character that follows before.
func position(before []byte) (line, column int) {
	breaks := bytes.Count(before, []byte("\n")) + bytes.Count(before, []byte("\r")) - bytes.Count(before, []byte("\r\n"))
	return breaks + 1, utf8.RuneCount(before[bytes.LastIndexAny(before, "\r\n")+1:]) + 1
}

// jsonAdvice explains the first character of rest, at which the parser stopped.
func jsonAdvice(before, rest []byte) string {
	c, _ := utf8.DecodeRune(rest)
	switch {
	case len(rest) == 0:
		return "the text ends early: close its quotes and brackets"
	case bytes.HasSuffix(before, []byte(`\`)):
		return `unknown escape: write a backslash as \\`
	case c == '\n' || c == '\r' || c == '\t':
		return `a value is unfinished: close its quote, or write a line break as \n and a tab as \t`
	case c < ' ' || c != ' ' && isBlank(c):
		return fmt.Sprintf("invisible character (%U): delete it", c)
	case c == '`' || c == '~':
		return "Markdown code fence: delete it"
	case c == '/' || c == '#':
		return "JSON has no comments: delete it"
	case bytes.ContainsRune([]byte("'“”„‘’"), c):
		return `JSON takes only plain double quotes: use "`
	case (c == '}' || c == ']') && bytes.HasSuffix(bytes.TrimSpace(before), []byte(",")):
		return "delete the comma before this bracket"
	case json.Valid(before):
		return "more text follows the value: give one JSON value"
	}
	return "unexpected character: check the commas, and put names and text in double quotes"
}
