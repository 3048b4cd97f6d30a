package notify

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/mesh"
)

// addSilentRelays adds the outboxes whose outcomes no relay reads. NATS alone shows this, so it also covers outboxes
// without an admin server, and those with no pending event yet.
func (s *survey) addSilentRelays(ctx context.Context, found *surveyResult) error {
	durables, unanswered, err := natsconn.Of(s.m.JetStream()).Durables(ctx, s.m.Names.OutcomesStream())
	if err != nil {
		return err
	}
	found.partial = found.partial || len(unanswered) > 0
	names := s.namesBySource()
	for _, d := range durables {
		source, ok := strings.CutPrefix(d.Config.Durable, s.m.Names.OutcomesDurable(""))
		if !ok || d.NumWaiting > 0 || registry.HasSuccessor(d) {
			continue
		}
		// A busy relay has no pull waiting, so any progress restarts the clock.
		since := s.conditions.since(fmt.Sprintln("silent", source, d.Delivered.Consumer, d.AckFloor.Consumer), s.now)
		p := problem{
			Key: source, Name: "outbox " + cmp.Or(names[source], source), ID: "silent", Early: s.now.Sub(since) < relayMissingAfter,
			Advice: "see that its Postgres takes writes and that its relay runs: jetmesh doctor tells. " + outboxname.GuessSuccessor(names, source) +
				"Only if its database is permanently gone:\njetmesh outbox retire " + source,
			Cause: Cause{Text: "Its relay is silent.", Since: since, Link: s.link(nil, "")},
		}
		if i := slices.IndexFunc(s.outboxes, func(f findings) bool { return slices.Contains(f.Sources, source) }); i >= 0 {
			if s.outboxes[i].Sources[0] != source {
				continue // a former id of an outbox
			}
			p.Key, p.Name = s.outboxes[i].Key, s.outboxes[i].Name
		}
		if !slices.ContainsFunc(found.problems, func(other problem) bool { return other.Key == p.Key && !other.Early }) {
			found.problems = append(found.problems, p)
		}
	}
	return nil
}

func (n *Notifier) namesBySource() map[string]string {
	if n.outboxNames == nil {
		return nil
	}
	return n.outboxNames()
}

// pointTo makes a problem's link, and the command that ends its advice, lead to its outbox from any admin server.
func (p *problem) pointTo(outbox string) {
	if strings.Contains(p.Advice, "\njetmesh ") {
		p.Advice += " --outbox " + outbox
	}
	separator := "?"
	if strings.Contains(p.Link, "?") {
		separator = "&"
	}
	p.Link += separator + "outbox=" + url.QueryEscape(outbox)
}

// ForgetOutbox deletes the findings of a retired outbox, so that its incidents end.
func (n *Notifier) ForgetOutbox(ctx context.Context, source string) error {
	revisions := map[string]uint64{}
	err := n.view.bucket.All(ctx, findingsKey+"*", func(key string, data []byte, revision uint64) {
		var f findings
		if json.Unmarshal(data, &f) == nil && len(f.Sources) > 0 && f.Sources[0] == source {
			revisions[key] = revision
		}
	})
	for key, revision := range revisions {
		if _, failed := n.view.bucket.Put(ctx, key, nil, revision, 0); !errors.Is(failed, mesh.ErrConflict) {
			err = errors.Join(err, failed)
		}
	}
	return err
}
