package admin

import (
	"cmp"
	"encoding/json"
	"fmt"
)

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

func orZero[T any](p *T) T { return *cmp.Or(p, new(T)) }

func convert(from, to any) error {
	text, err := json.Marshal(from)
	if err == nil {
		err = json.Unmarshal(text, to)
	}
	if err != nil {
		return fmt.Errorf("admin: convert %T: %w", from, err)
	}
	return nil
}

const mediaTypeJSON = "application/json"
