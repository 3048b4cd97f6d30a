package mesh

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"
)

// Ended says what [Mesh.EndSubscription] has deleted.
type Ended struct {
	Records     int // of failures
	DeadLetters int
}

// forgetFailures deletes a subscription's data in streams: records, decisions, its lease and dead letters.
func (m *Mesh) forgetFailures(ctx context.Context, subscription string) (done Ended, err error) {
	failures := "KV_" + m.Names.FailuresBucket()
	if done.Records, err = m.purgeSubject(ctx, failures, m.ledger.subject(subscription, "*")); err != nil {
		return done, err
	}
	if _, err = m.purgeSubject(ctx, failures, m.ledger.subject(subscription, ">")); err != nil {
		return done, err
	}
	former, err := m.formerNames(ctx, subscription)
	if err != nil {
		return done, err
	}
	for _, name := range append(former, subscription) {
		var c claim
		if _, taken, err := m.checkpoints.get(ctx, nameKey(name), &c); err != nil {
			return done, err
		} else if taken && name != subscription {
			continue // another subscription has the name now
		}
		n, err := m.purgeSubject(ctx, m.Names.DeadStream(), m.Names.DeadSubject(name, "*", ">"))
		if done.DeadLetters += n; err != nil {
			return done, err
		}
	}
	return done, nil
}

// purgeSlice is how many sequences of a stream one purge goes through: the stream accepts no writes meanwhile.
const purgeSlice = 20_000

// purgeSubject deletes the messages of a stream whose subjects match, and counts them.
func (m *Mesh) purgeSubject(ctx context.Context, stream, filter string) (n int, err error) {
	s, err := m.js.Stream(ctx, stream)
	if err != nil {
		return 0, fmt.Errorf("mesh: open stream %s: %w", stream, err)
	}
	for next := uint64(1); ; {
		msg, err := s.GetMsg(ctx, next, jetstream.WithGetMsgSubject(filter))
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			return n, nil
		}
		if err != nil {
			return n, fmt.Errorf("mesh: look for messages of %s: %w", filter, err)
		}
		next = msg.Sequence + purgeSlice
		asked, err := json.Marshal(map[string]any{"filter": filter, "seq": next})
		if err != nil {
			return n, fmt.Errorf("mesh: encode a purge: %w", err)
		}
		answer, err := m.request(ctx, jsAPI+"STREAM.PURGE."+stream, asked)
		if err != nil {
			return n, fmt.Errorf("mesh: delete messages of %s: %w", filter, err)
		}
		var purged struct {
			Error  *jetstream.APIError `json:"error"`
			Purged int                 `json:"purged"`
		}
		if err := json.Unmarshal(answer.Data, &purged); err != nil {
			return n, fmt.Errorf("mesh: decode the answer to a purge: %w", err)
		}
		if purged.Error != nil {
			return n, fmt.Errorf("mesh: delete messages of %s: %w", filter, purged.Error)
		}
		n += purged.Purged
	}
}

// Subscriptions are the names of those that have failure records.
func (v *View) Subscriptions() []string {
	v.mu.Lock()
	defer v.mu.Unlock()
	var names []string
	for from := range v.origins {
		names = append(names, from.subscription)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Forget drops the view's entries for a subscription whose records were deleted. Otherwise the view notices the deletion
// within a minute, or later where there are very many records: the server does not announce purges.
func (v *View) Forget(subscription string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, s := range []*seen{v.seen, v.next} {
		if s == nil {
			continue
		}
		for key := range s.records {
			if strings.HasPrefix(key, subscription+".") {
				s.drop(key)
			}
		}
		for key := range s.others {
			if strings.HasPrefix(key, subscription+".") {
				delete(s.others, key)
			}
		}
	}
}
