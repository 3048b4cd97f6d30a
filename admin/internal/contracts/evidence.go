package contracts

import (
	"context"
	"fmt"
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/peers"
	"jetmesh/internal/engine/readers"
	"jetmesh/internal/natsx/roster"
	"jetmesh/mesh"
)

// doubtAfterLoss is how long after a lost NATS store its services may not all have started again.
const doubtAfterLoss = 24 * time.Hour

// addEvidence adds what only the outboxes know: the pushed files, and readers of which NATS has no record.
func (c *check) addEvidence(ctx context.Context) error {
	answers, err := c.Peers.CallAll(ctx, peers.Request{Path: "/contracts/evidence"})
	if err != nil {
		return err
	}
	bucket, err := c.Mesh.Open(ctx, "KV_"+c.Mesh.Names.FloorsBucket())
	if err != nil {
		return err
	}
	created, now := bucket.CachedInfo().Created, c.Mesh.Now()
	for _, a := range answers {
		var e client.ContractEvidence
		if o := summary(a, &e); !o.Answered {
			c.addSilent(o, "the services that write to it are unknown")
			continue
		}
		for _, s := range e.Services {
			if pushed, err := serviceOf(s, a.Outbox.Name); err != nil {
				c.doubt("service %s: its file in outbox %s cannot be read: %v", s.Name, a.Outbox.Name, err)
			} else {
				c.state.addService(pushed)
			}
		}
		for _, p := range e.Processes {
			c.state.addHandler(p, now)
		}
		if !e.FirstPublishedAt.IsZero() && e.FirstPublishedAt.Before(created) && now.Sub(created) < doubtAfterLoss {
			c.lostAt = created
		}
	}
	return nil
}

func (c *check) doubt(format string, args ...any) {
	c.out.Findings = append(c.out.Findings, client.ContractFinding{Verdict: client.ContractCannotTell, Detail: fmt.Sprintf(format, args...)})
}

// addService adds a pushed file's writers. It adds its readers if NATS lacks their subscription, or if that has not run since the push.
func (s *state) addService(pushed service) {
	s.services = append(s.services, pushed)
	for _, w := range pushed.Writers {
		s.writers[w.Type] = append(s.writers[w.Type], writer{Writer: w, service: pushed.Service})
	}
	for _, r := range pushed.Readers {
		doc := s.documents[r.Subscription]
		resting := doc != nil && len(s.running[r.Subscription]) == 0 && !slices.ContainsFunc(doc.Versions, func(v readers.Version) bool {
			return v.StartedAt.After(pushed.pushedAt) || v.EndedAt.After(pushed.pushedAt)
		})
		if s.subscriptions[r.Subscription] == nil || resting {
			s.add(reader{Reader: r, hash: hashOf(r), pushed: true})
		}
	}
}

// addHandler adds a process that has just handled events, and is neither listed nor known to have stopped. Release 0.1
// does not list its processes.
func (s *state) addHandler(p client.ContractProcess, now time.Time) {
	sub := s.owners[p.Consumer]
	if sub == nil || s.instances[p.Instance] || now.Sub(p.LastAt) > roster.StaleAfter-roster.HeartbeatInterval {
		return
	}
	if doc := s.documents[sub.Name]; doc == nil || !slices.ContainsFunc(doc.Versions, func(v readers.Version) bool { return !v.EndedAt.Before(p.LastAt) }) {
		s.add(unknownReader(sub, p.Consumer, mesh.AnyType, unlisted, true))
	}
}
