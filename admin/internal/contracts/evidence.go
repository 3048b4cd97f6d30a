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
	"jetmesh/internal/private/meshaccess"
	"jetmesh/mesh"
	"jetmesh/mesh/event"
)

// restartWindowAfterStoreLoss is how long services are given to start again and store their shapes after NATS has lost
// its store. During this time some readers may be unknown, so a check of writers says "cannot tell".
const restartWindowAfterStoreLoss = 24 * time.Hour

// addEvidence asks each outbox for the facts that NATS lacks: the pushed files, and the processes that have recently
// handled events. It also detects a recent loss of the NATS store.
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
	var processes []client.ContractProcess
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
		processes = append(processes, e.Processes...)
		if !e.FirstPublishedAt.IsZero() && e.FirstPublishedAt.Before(created) && now.Sub(created) < restartWindowAfterStoreLoss {
			c.storeLostAt = created
		}
	}
	c.addLatestFiles(files)
	return c.addUnlistedProcesses(ctx, processes, now)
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

// addUnlistedProcesses adds a reader of unknown shape for each process that has just handled events, but has never been
// in the roster. Processes of release 0.1 do not appear there.
func (c *check) addUnlistedProcesses(ctx context.Context, processes []client.ContractProcess, now time.Time) error {
	bucket := meshaccess.Engine(c.Mesh).Registry.Checkpoints.Bucket
	for _, p := range processes {
		sub := c.state.owners[p.Consumer]
		if sub == nil || c.state.instances[p.Instance] || now.Sub(p.LastAt) > roster.StaleAfter-roster.HeartbeatInterval {
			continue
		}
		listed, err := roster.WasListed(ctx, bucket, event.KeyToken(p.Instance))
		if err != nil {
			return err
		}
		if !listed {
			c.state.add(unknownReader(sub, p.Consumer, mesh.AnyType, reasonUnlisted, true))
		}
	}
	return nil
}
