package render

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
)

// OrZero returns *p, or the zero value if p is nil.
func OrZero[T any](p *T) T { return *cmp.Or(p, new(T)) }

// ViaJSON converts between two types that have the same JSON form. to must be a pointer.
func ViaJSON(from, to any) error {
	text, err := json.Marshal(from)
	if err == nil {
		err = json.Unmarshal(text, to)
	}
	if err != nil {
		return fmt.Errorf("admin: convert %T: %w", from, err)
	}
	return nil
}

// MediaTypeJSON is the content type of requests and responses.
const MediaTypeJSON = "application/json"

// Sentence begins a clause with a capital, and ends it with one period.
func Sentence(clause string) string {
	if clause == "" {
		return ""
	}
	return strings.ToUpper(clause[:1]) + strings.TrimSuffix(clause[1:], ".") + "."
}
