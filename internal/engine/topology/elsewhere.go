package topology

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/retry"
	"jetmesh/internal/text/setting"
	"jetmesh/mesh"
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
	probes := []struct{ subject, stream string }{ // each role may publish to one of these
		{n.OutcomeSubject("probe"), n.OutcomesStream()},
		{n.Prefix() + ".replay.probe", n.EventsStream()},
	}
	if role := m.bus.Role; role == mesh.RoleRelay || role == mesh.RoleAdmin {
		slices.Reverse(probes) // avoids a denial if the user's rights are unknown
	}
	for _, probe := range probes {
		if !rights.AllowsAll(probe.subject) {
			continue
		}
		if _, err := m.bus.JS.Stream(ctx, probe.stream); !errors.Is(err, jetstream.ErrStreamNotFound) {
			return nil
		}
		stream, denied := m.rejectingStream(ctx, probe.subject)
		if stream == probe.stream {
			return fmt.Errorf("mesh: the mesh's streams are in another JetStream domain, across a leaf node's link: "+
				"set %s to that domain, and do not create them here", domainSetting())
		}
		if !denied {
			break
		}
	}
	return nil
}

// rejectingStream returns the name of the stream that takes a subject, or "". It stores nothing.
func (m *Manager) rejectingStream(ctx context.Context, subject string) (name string, denied bool) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	ctx, stop := m.bus.JS.UntilDenied(ctx, subject)
	defer stop()
	const noStream = "no.stream" // a stream's name has no dot
	msg, err := m.bus.Conn.RequestMsgWithContext(ctx, &nats.Msg{Subject: subject, Header: nats.Header{jetstream.ExpectedStreamHeader: {noStream}}})
	var answer jetstream.PubAck
	if err != nil || json.Unmarshal(msg.Data, &answer) != nil {
		return "", errors.Is(context.Cause(ctx), nats.ErrPermissionViolation)
	}
	return answer.Stream, false
}

// confirmPause is the time between two runs of a check in [confirmed].
const confirmPause = 500 * time.Millisecond

// confirmed returns the error of check once it is the same twice in a row. While a cluster creates or deletes a stream,
// the stream takes messages and counts against the account, though a lookup does not find it.
func confirmed(ctx context.Context, check func(context.Context) error) error {
	err := check(ctx)
	for err != nil && !bus.Unreachable(err) && retry.Sleep(ctx, confirmPause) == nil {
		last := err
		if err = check(ctx); err != nil && err.Error() == last.Error() {
			break
		}
	}
	return err
}

// explainMissing is [joinMissing], unless the streams are missing because the mesh is elsewhere.
func (m *Manager) explainMissing(ctx context.Context, errs []error) error {
	err := joinMissing(errs)
	if errors.As(err, new(missingStreams)) {
		if elsewhere := confirmed(ctx, m.checkNotElsewhere); elsewhere != nil {
			return elsewhere
		}
	}
	return err
}
