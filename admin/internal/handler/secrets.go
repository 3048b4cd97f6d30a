package handler

import (
	"maps"
	"slices"

	"jetmesh/internal/text/setting"
	"jetmesh/mesh"
)

// Secrets are the values of a document that only a backup key can save from the loss of NATS's store, by their field.
type Secrets map[string][]string

// RefuseNew returns an error if s has a value that none of known has. Call it on a server without a backup key.
func (s Secrets) RefuseNew(known ...Secrets) error {
	for _, field := range slices.Sorted(maps.Keys(s)) {
		for _, value := range s[field] {
			if value == "" || slices.ContainsFunc(known, func(k Secrets) bool { return slices.Contains(k[field], value) }) {
				continue
			}
			return &mesh.FieldError{Field: field, Reason: "would be lost with NATS's data, because the admin server has no backup key: " +
				"make one with `openssl rand -base64 32`, and give it to every admin server " + setting.Name("as admin.Config.BackupKey", "as JETMESH_BACKUP_KEY")}
		}
	}
	return nil
}
