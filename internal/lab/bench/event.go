package bench

import (
	"fmt"
	"math/rand/v2"

	"jetmesh/mesh"
)

// event returns the i-th event of a phase. Like a service's events, it has an idempotency key, which costs a header and
// an entry in a unique index.
func (b *bench) event(phase string, i int) mesh.Event {
	e := mesh.Event{
		Consumer: consumer, Type: busyType, AggregateType: "order", AggregateID: fmt.Sprintf("ORDER-%d", i),
		IdempotencyKey: fmt.Sprintf("%s:order:create:%s-%d", consumer, phase, i),
		Payload:        b.payload,
	}
	if b.publishes {
		e.Consumer = ""
	}
	return e
}

// payload returns a JSON string of size bytes, at least 2. Its letters are random, because Postgres compresses values
// larger than 2 kB.
func payload(size int) []byte {
	const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
	random := rand.New(rand.NewPCG(1, 2))
	doc := make([]byte, size)
	for i := range doc {
		doc[i] = letters[random.IntN(len(letters))]
	}
	doc[0], doc[size-1] = '"', '"'
	return doc
}
