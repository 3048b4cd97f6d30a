package contracts

import (
	"context"
	"fmt"
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/peers"
	"jetmesh/internal/engine/readers"
)

// restartWindowAfterStoreLoss is how long services are given to start again and store their shapes after NATS has lost
// its store. During this time some readers may be unknown, so a check of writers says "cannot tell".
const restartWindowAfterStoreLoss = 24 * time.Hour

// addEvidence asks each outbox for its pushed files. It also detects a recent loss of the NATS store.
func (c *check) addEvidence(ctx context.Context) error {
	answers, err := c.Peers.CallAll(ctx, peers.Request{Path: "/contracts/evidence"})
	if err != nil {
		return err
	}
	bucket, err := c.Mesh.Open(ctx, "KV_"+c.Mesh.Names.FloorsBucket())
	if err != nil {
		return err
	}
	created := bucket.CachedInfo().Created
	now := c.Mesh.Now()
	var files []service
	for _, a := range answers {
		var e client.ContractEvidence
		if o := decodeAnswer(a, &e); !o.Answered {
			c.addUnansweredOutbox(o, "the services that write to it are unknown")
			continue
		}
		for _, s := range e.Services {
			if pushed, err := serviceOf(s, a.Outbox.Name); err != nil {
				c.addCannotTell("service %s: its file in outbox %s cannot be read: %v", s.Name, a.Outbox.Name, err)
			} else {
				files = append(files, pushed)
			}
		}
		if !e.FirstPublishedAt.IsZero() && e.FirstPublishedAt.Before(created) && now.Sub(created) < restartWindowAfterStoreLoss {
			c.storeLostAt = created
		}
	}
	c.addLatestFiles(files)
	return nil
}

func (c *check) addCannotTell(format string, args ...any) {
	c.out.Findings = append(c.out.Findings, client.ContractFinding{Verdict: client.ContractCannotTell, Detail: fmt.Sprintf(format, args...)})
}

// addService adds the writers of a pushed file. It adds each of the file's readers only if NATS lacks the reader's
// subscription, or if that subscription has not run since the push.
func (s *state) addService(pushed service) {
	s.services = append(s.services, pushed)
	for _, w := range pushed.Writers {
		s.writers[w.Type] = append(s.writers[w.Type], writer{Writer: w, service: pushed.Service})
	}
	for _, r := range pushed.Readers {
		doc := s.documents[r.Subscription]
		idleSincePush := doc != nil && len(s.running[r.Subscription]) == 0 && !slices.ContainsFunc(doc.Versions, func(v readers.Version) bool {
			return v.StartedAt.After(pushed.pushedAt) || v.EndedAt.After(pushed.pushedAt)
		})
		if s.subscriptions[r.Subscription] == nil || idleSincePush {
			s.add(reader{Reader: r, hash: hashOf(r), pushed: true})
		}
	}
}
