package doctor

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine"
	"jetmesh/internal/text/quantity"
)

// codePurgeFailed is the JetStream error code with which a purge reports an error in the stream's store.
const codePurgeFailed = 10051

// checkStreamWrites finds streams that reject every write after one write has failed. Their state looks normal, and a
// publish gets no response. A purge does return the stored error, so the check sends a purge that cannot match
// anything: an unused subject, below sequence 2 (with sequence 1 the server skips the store). A replicated stream moves
// to another server instead, which streams.state shows.
var checkStreamWrites = check{"streams.writes", func(ctx context.Context, e *examination) ([]Finding, error) {
	asking, cancel := context.WithTimeout(ctx, e.Timeout/2)
	defer cancel()
	user, err := askUserInfo(asking, e.m)
	if err != nil {
		return nil, nil // the check nats.permissions reports the missing permission
	}
	infos, _ := engine.Of(e.m).Topology.Streams(ctx) // streams.state reports the error
	var findings []Finding
	asked := 0
	for _, info := range infos {
		name, rights := info.Config.Name, user.Data.Permissions
		if info.Config.DenyPurge || info.Config.Sealed || info.Config.Replicas > 1 || rights != nil && !rights.Publish.AllowsAll("$JS.API.STREAM.PURGE."+name) {
			continue
		}
		asked++
		stream, err := e.m.Open(ctx, name)
		if err == nil {
			err = stream.Purge(ctx, jetstream.WithPurgeSubject("jetmesh-doctor-matches-nothing"), jetstream.WithPurgeSequence(2))
		}
		if api := (*jetstream.APIError)(nil); errors.As(err, &api) && api.ErrorCode == codePurgeFailed {
			f := ok("refuses every write after this error: %s", api.Description).level(Error, "free the disk, then restart NATS; events wait in the outbox meanwhile")
			f.Subject = name
			findings = append(findings, f)
		} else if err != nil {
			return findings, err
		}
	}
	if len(findings) == 0 && asked > 0 {
		findings = append(findings, ok("no write error in %s", quantity.Of(asked, "stream")))
	}
	return findings, nil
}}
