package command

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"jetmesh/mesh"
)

const (
	maxActorBytes  = 255
	maxReasonBytes = 2048
	maxCodeBytes   = 64
)

// check fills in the action's defaults, and reports fields that cannot be stored.
func (a *Action) check(op string) error {
	if op == opRunning {
		a.By = cmp.Or(a.By, "operator")
	}
	var errs []error
	for _, f := range []struct {
		name, value string
		limit       int
	}{{"by", a.By, maxActorBytes}, {"reason", a.Reason, maxReasonBytes}} {
		switch {
		case len(f.value) > f.limit:
			errs = append(errs, &mesh.FieldError{Field: f.name, Reason: fmt.Sprintf("has %d bytes, more than the limit of %d", len(f.value), f.limit)})
		case !utf8.ValidString(f.value):
			errs = append(errs, &mesh.FieldError{Field: f.name, Reason: "is not valid UTF-8"})
		case strings.ContainsRune(f.value, 0):
			errs = append(errs, &mesh.FieldError{Field: f.name, Reason: "holds a NUL"})
		}
	}
	if plain := strings.Trim(a.ErrorCode, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-"); plain != "" || len(a.ErrorCode) > maxCodeBytes {
		errs = append(errs, &mesh.FieldError{Field: "errorCode", Reason: fmt.Sprintf("must be at most %d of A-Z a-z 0-9 _ -, not %.80q", maxCodeBytes, a.ErrorCode)})
	}
	return errors.Join(errs...)
}

// now returns the NATS server's time in UTC, the form in which documents store it.
func now(m *mesh.Mesh) time.Time { return m.Now().UTC().Round(0) }
