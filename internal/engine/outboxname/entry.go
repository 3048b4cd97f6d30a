package outboxname

import (
	"context"
	"encoding/json"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/mesh"
)

// EntryKey, followed by a source id, is the key of an [Entry].
const EntryKey = "outbox.entry."

// RegistrationKey, followed by a source id, is the key of the document that an outbox's admin servers renew once a minute.
const RegistrationKey = "outbox."

const lookupTimeout = 2 * time.Second

// An Entry is an admin server's announcement of its outbox. It stays until the outbox is retired. It is stored; keep
// its JSON.
type Entry struct {
	Source     string    `json:"source"`
	Former     []string  `json:"former,omitempty"` // other ids of this outbox
	Name       string    `json:"name,omitempty"`   // the name that people chose
	Database   string    `json:"database"`         // "database.schema"
	ConsoleURL string    `json:"consoleUrl,omitempty"`
	Version    string    `json:"version"`
	Denied     bool      `json:"denied,omitempty"` // the server's NATS user may not answer other servers
	Since      time.Time `json:"since"`            // when the outbox first claimed its name
	At         time.Time `json:"at"`
	// HiddenFields is nil in an entry that was stored without them, and empty if the server hides none.
	HiddenFields []string `json:"hiddenFields,omitzero"`
}

// Lookup returns the names of outboxes by source id. databases has the "database.schema" of each wanted id, if that is
// known. An outbox that no admin server has named, or whose name NATS does not give in time, is called after its database.
func Lookup(ctx context.Context, js jetstream.JetStream, names mesh.Names, databases map[string]string) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	entries := map[string]Entry{}
	for source, database := range databases {
		entries[source] = Entry{Source: source, Database: database}
	}
	if len(databases) > 0 && natsconn.Of(js).MayPublish(ctx, "$JS.API.CONSUMER.CREATE."+kv.Stream(names.AdminBucket())+".>") {
		_ = kv.Open(js, names.AdminBucket()).All(ctx, EntryKey+"*", func(_ string, data []byte, _ uint64) {
			if e := (Entry{}); json.Unmarshal(data, &e) == nil {
				entries[e.Source] = e
			}
		})
		return Unique(entries)
	}
	bucket := kv.Open(js, names.FloorsBucket())
	for source, e := range entries {
		if _, found, _ := bucket.Load(ctx, floors.OutboxName.Key(source), &e.Name); found {
			entries[source] = e
		}
	}
	return Unique(entries)
}

// Publish stores an outbox's name for the NATS users who cannot read the entries.
func Publish(ctx context.Context, js jetstream.JetStream, names mesh.Names, source, name string) error {
	return kv.Open(js, names.FloorsBucket()).Set(ctx, floors.OutboxName.Key(source), name)
}
