package topology

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/setting"
)

// probeTimeout bounds the wait for a stream's answer. It passes only if a plain subscriber listens to the subject.
const probeTimeout = 2 * time.Second

// domainSetting names the setting for the JetStream domain.
func domainSetting() string { return setting.Name("mesh.Config.Domain", "--nats-domain") }

// checkNotElsewhere returns an error if the mesh's streams exist in another JetStream than the one that answers this
// process, as on the hub of a leaf node. Creating them here would store each event twice, in two meshes.
//
// The other JetStream's API is out of reach, but its streams' subjects are not. So checkNotElsewhere publishes a
// message that every stream rejects, and sees whether one does.
func (m *Manager) checkNotElsewhere(ctx context.Context) error {
	n, rights := m.bus.Names, m.bus.JS.Rights(ctx, m.bus.Log)
	for _, probe := range []struct{ subject, stream string }{ // each role may publish to one of these
		{n.OutcomeSubject("probe"), n.OutcomesStream()},
		{n.Prefix() + ".replay.probe", n.EventsStream()},
	} {
		if !rights.AllowsAll(probe.subject) || m.rejectingStream(ctx, probe.subject) != probe.stream {
			continue
		}
		if _, err := m.bus.JS.Stream(ctx, probe.stream); errors.Is(err, jetstream.ErrStreamNotFound) {
			return fmt.Errorf("mesh: the mesh's streams are in another JetStream domain, across a leaf node's link: "+
				"set %s to that domain, and do not create them here", domainSetting())
		}
	}
	return nil
}

// rejectingStream returns the name of the stream that takes a subject, or "". It stores nothing.
func (m *Manager) rejectingStream(ctx context.Context, subject string) string {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	ctx, stop := m.bus.JS.UntilDenied(ctx, subject)
	defer stop()
	const noStream = "no.stream" // a stream's name has no dot
	msg, err := m.bus.Conn.RequestMsgWithContext(ctx, &nats.Msg{Subject: subject, Header: nats.Header{jetstream.ExpectedStreamHeader: {noStream}}})
	var answer jetstream.PubAck
	if err != nil || json.Unmarshal(msg.Data, &answer) != nil {
		return ""
	}
	return answer.Stream
}

// explainMissing is [joinMissing], unless the streams are missing because the mesh is elsewhere.
func (m *Manager) explainMissing(ctx context.Context, errs []error) error {
	err := joinMissing(errs)
	if errors.As(err, new(missingStreams)) {
		if elsewhere := m.checkNotElsewhere(ctx); elsewhere != nil {
			return elsewhere
		}
	}
	return err
}
