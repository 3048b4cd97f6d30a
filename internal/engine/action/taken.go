package action

import (
	"errors"
	"regexp"
)

type takenError struct{ error }

func (e takenError) Unwrap() error { return e.error }

// Taken marks the refusal of a key, id or name that the same work of another tenant or aggregate has.
func Taken(err error) error { return takenError{err} }

// takenInSQL matches those refusals of the SQL functions, however a driver has wrapped them.
var takenInSQL = regexp.MustCompile(`outbox: the .* belongs to (an event|a schedule|event \S+) of another (tenant|aggregate): `)

// IsTaken reports whether err comes from [Taken], or is the same refusal by an SQL function.
func IsTaken(err error) bool {
	return err != nil && (errors.As(err, new(takenError)) || takenInSQL.MatchString(err.Error()))
}
