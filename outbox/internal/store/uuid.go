package store

import (
	"fmt"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgtype"

	"jetmesh/mesh"
)

func CheckUUID(field, s string) error {
	if id, err := uuid.Parse(s); err != nil || id.String() != s {
		return &mesh.FieldError{Field: field, Reason: fmt.Sprintf("must be a UUID in canonical form, not %.60q", s)}
	}
	return nil
}

// OnlyUUIDs leaves out the ids that no row can have.
func OnlyUUIDs(ids []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return CheckUUID("id", id) != nil })
}

// UUIDs are ids that were checked, in the form in which pgx and Postgres write and parse no text.
func UUIDs(ids []string) []pgtype.UUID {
	list := make([]pgtype.UUID, len(ids))
	for i, id := range ids {
		list[i] = pgtype.UUID{Bytes: uuid.MustParse(id), Valid: true}
	}
	return list
}
