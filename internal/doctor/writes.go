package doctor

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go/jetstream"
)

// purgeFailed is the code under which the server passes on an error of a stream's store.
const purgeFailed = 10051

// checkStreamWrites finds streams that refuse every write since one failed. Their state looks normal, and a publish gets no answer. But the
// server answers a purge with the stored error, so the check asks for one that cannot match: of a subject that no stream has, below
// sequence 2 (below 1, the store is not asked). A replicated stream moves to another server instead, which streams.state shows.
var checkStreamWrites = check{"streams.writes", func(ctx context.Context, e *examination) ([]Finding, error) {
	asking, cancel := context.WithTimeout(ctx, e.Timeout/2)
	defer cancel()
	user, err := askUserInfo(asking, e.m.Conn())
	if err != nil {
		return nil, nil // nats.permissions reports it
	}
	infos, _ := e.m.Streams(ctx) // streams.state reports the error
	var findings []Finding
	asked := 0
	for _, info := range infos {
		name, rights := info.Config.Name, user.Data.Permissions
		if info.Config.DenyPurge || info.Config.Sealed || info.Config.Replicas > 1 || rights != nil && !rights.Publish.All("$JS.API.STREAM.PURGE."+name) {
			continue
		}
		asked++
		stream, err := e.m.Open(ctx, name)
		if err == nil {
			err = stream.Purge(ctx, jetstream.WithPurgeSubject("jetmesh-doctor-matches-nothing"), jetstream.WithPurgeSequence(2))
		}
		if api := (*jetstream.APIError)(nil); errors.As(err, &api) && api.ErrorCode == purgeFailed {
			f := ok("refuses every write after this error: %s", api.Description).level(Error, "free the disk, then restart NATS; events wait in the outbox meanwhile")
			f.Subject = name
			findings = append(findings, f)
		} else if err != nil {
			return findings, err
		}
	}
	if len(findings) == 0 && asked > 0 {
		findings = append(findings, ok("no write error in %d streams", asked))
	}
	return findings, nil
}}
