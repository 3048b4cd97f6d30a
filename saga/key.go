package saga

import (
	"strconv"
	"strings"

	"github.com/google/uuid"

	"jetmesh/mesh"
)

// A Key identifies one step of one saga. Send its text to the external system as the idempotency key of the call, of
// its retries and of its compensation.
type Key struct {
	Saga string // the saga's id, a UUID
	Seq  int    // the step's number, starting at 1
}

// String is the form sent to participants: the saga's id, a slash, the step's number.
func (k Key) String() string { return k.Saga + "/" + strconv.Itoa(k.Seq) }

// ParseKey is the inverse of [Key.String]. The error is a [*mesh.FieldError].
func ParseKey(text string) (Key, error) {
	id, number, _ := strings.Cut(text, "/")
	seq, err := strconv.Atoi(number)
	if parsed, bad := uuid.Parse(id); bad != nil || parsed.String() != id || err != nil || seq < 1 || strconv.Itoa(seq) != number {
		return Key{}, &mesh.FieldError{Field: "saga key", Reason: "must be a saga's id, a slash and a step's number"}
	}
	return Key{Saga: id, Seq: seq}, nil
}
