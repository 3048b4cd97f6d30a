package natsconn

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// copiedFromKey is stored in the metadata of a copied stream. Its value lists the creation times of the streams that it descends
// from, the oldest first. A restore gives a stream a new creation time, so without it a copy looks like a lost store.
const copiedFromKey = "jetmesh.copied-from"

// CopyMetadata is the metadata for a copy of a stream.
func CopyMetadata(original *jetstream.StreamInfo) map[string]string {
	metadata := map[string]string{}
	maps.Copy(metadata, original.Config.Metadata)
	metadata[copiedFromKey] = strings.TrimSpace(metadata[copiedFromKey] + " " + original.Created.UTC().Format(time.RFC3339Nano))
	return metadata
}

// creations lists when a stream's originals and the stream itself were created, the oldest first.
func creations(stream *jetstream.StreamInfo) (times []time.Time) {
	for text := range strings.FieldsSeq(stream.Config.Metadata[copiedFromKey]) {
		if t, err := time.Parse(time.RFC3339Nano, text); err == nil {
			times = append(times, t)
		}
	}
	return append(times, stream.Created)
}

// Continues reports whether a stream is the one that was created at a time, or a copy of it: then their sequence numbers agree.
// It compares microseconds, the precision of Postgres.
func Continues(stream *jetstream.StreamInfo, created time.Time) bool {
	return slices.ContainsFunc(creations(stream), func(t time.Time) bool { return t.UnixMicro() == created.UnixMicro() })
}

// Began is when a stream, or the original of a copy, was created.
func Began(stream *jetstream.StreamInfo) time.Time { return creations(stream)[0] }
