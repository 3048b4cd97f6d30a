// Package orders makes the benchmarks' payloads. They have repeated keys and varied values, so Postgres compresses them
// about as well as a shop's JSON. One repeated letter would take almost no disk.
package orders

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
)

// The sizes that [OfSize] accepts, in bytes.
const MinSize, MaxSize = 50, 500_000

// An Order is the payload of an event.
type Order struct {
	Number int    `json:"number"`
	Note   string `json:"note"`
	Lines  []Line `json:"lines,omitempty"`
}

// A Line is one product of an order.
type Line struct {
	ProductID  string `json:"productId"`
	Name       string `json:"name"`
	Quantity   int    `json:"quantity"`
	PriceCents int    `json:"priceCents"`
	Currency   string `json:"currency"`
	Warehouse  string `json:"warehouse"`
	ShipsOn    string `json:"shipsOn"`
}

// Samples are orders of one size.
type Samples []Order

// OfSize returns the same 64 orders for each call. The JSON of each has about size bytes. Orders of up to 300 bytes
// have only a note.
func OfSize(size int) Samples {
	random := rand.New(rand.NewPCG(1, uint64(size)))
	samples := make(Samples, 64)
	for i := range samples {
		o := Order{Number: 99_999}
		room := size - len(JSON(o))
		for size > 300 {
			line := newLine(random)
			takes := len(JSON(line)) + len(",")
			if o.Lines == nil {
				takes += len(`"lines":[]`)
			}
			if takes > room {
				break
			}
			o.Lines = append(o.Lines, line)
			room -= takes
		}
		o.Note = text(random, room)[:room]
		samples[i] = o
	}
	return samples
}

// Numbered returns a sample with the given number.
func (s Samples) Numbered(number int) Order {
	o := s[number%len(s)]
	o.Number = number
	return o
}

// JSON encodes an order or a line.
func JSON[T Order | Line](v T) []byte {
	encoded, _ := json.Marshal(v) // strings and numbers always encode
	return encoded
}

func newLine(random *rand.Rand) Line {
	return Line{
		ProductID:  fmt.Sprintf("prod_%016x", random.Uint64()),
		Name:       strings.TrimSpace(text(random, 20)),
		Quantity:   1 + random.IntN(9),
		PriceCents: 99 + random.IntN(50_000),
		Currency:   "EUR",
		Warehouse:  fmt.Sprintf("WH-%02d", random.IntN(20)),
		ShipsOn:    fmt.Sprintf("2026-%02d-%02d", 1+random.IntN(12), 1+random.IntN(28)),
	}
}

var words = strings.Fields(`black white green yellow small large narrow folding heated woven steel oak linen glass cotton bamboo
	chair table shelf lamp kettle blanket mirror basket candle pillow drawer carpet bottle curtain ladder bucket with without pair set`)

// text returns words that have at least size bytes.
func text(random *rand.Rand, size int) string {
	var b strings.Builder
	for b.Len() < size {
		b.WriteString(words[random.IntN(len(words))] + " ")
	}
	return b.String()
}
