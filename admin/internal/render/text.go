package render

import (
	"cmp"
	"encoding/json"
	"fmt"
)

func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

func OrZero[T any](p *T) T { return *cmp.Or(p, new(T)) }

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

const MediaTypeJSON = "application/json"
