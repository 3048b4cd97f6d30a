package natsconn

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// copiedFromKey is a metadata key of a copied stream. Its value lists the creation times of the stream's ancestors,
// oldest first. A restore gives a stream a new creation time, so without this key a copy would look like a stream that
// was lost and recreated.
const copiedFromKey = "jetmesh.copied-from"

// CopyMetadata returns the metadata for a copy of original, which records the original's creation time.
func CopyMetadata(original *jetstream.StreamInfo) map[string]string {
	metadata := map[string]string{}
	maps.Copy(metadata, original.Config.Metadata)
	metadata[copiedFromKey] = strings.TrimSpace(metadata[copiedFromKey] + " " + original.Created.UTC().Format(time.RFC3339Nano))
	return metadata
}

// creationTimes returns the creation times of a stream's ancestors and of the stream itself, oldest first.
func creationTimes(stream *jetstream.StreamInfo) (times []time.Time) {
	for text := range strings.FieldsSeq(stream.Config.Metadata[copiedFromKey]) {
		if t, err := time.Parse(time.RFC3339Nano, text); err == nil {
			times = append(times, t)
		}
	}
	return append(times, stream.Created)
}

// SameOrCopyOf reports whether stream, or a stream it was copied from, was created at the given time. If so, sequence
// numbers saved for that stream are still valid. Times are compared in microseconds, the precision of Postgres.
func SameOrCopyOf(stream *jetstream.StreamInfo, created time.Time) bool {
	return slices.ContainsFunc(creationTimes(stream), func(t time.Time) bool { return t.UnixMicro() == created.UnixMicro() })
}

// FirstCreated returns the creation time of a stream or, for a copy, of its oldest ancestor.
func FirstCreated(stream *jetstream.StreamInfo) time.Time { return creationTimes(stream)[0] }
