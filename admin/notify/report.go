package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/mesh"
)

const (
	incidentsKey      = "incidents."        // prefix of the bucket key; the rule's id and the source follow
	incidentsTTL      = 30 * 24 * time.Hour // lets the incidents of deleted rules expire
	incidentsRefresh  = 24 * time.Hour
	alertDedupeWindow = 7 * 24 * time.Hour // prevents a repeated alert even if its delivery was never recorded
)

// report advances the incidents of a rule and source. An alert is stored in its incident before it is queued, and every
// survey queues it again until it is delivered. So it survives both a crash and a receiver that is down for days.
func (n *Notifier) report(ctx context.Context, r *Rule, source string, found surveyResult, now time.Time) error {
	key := incidentsKey + r.ID + "." + source
	stored := n.view.document(key)
	d := incidents{Open: map[string]*incident{}}
	if stored.data != nil {
		if err := json.Unmarshal(stored.data, &d); err != nil {
			return fmt.Errorf("notify: decode %s: %w", key, err)
		}
	}
	if !now.After(d.At) {
		return nil // another notifier has stored a more recent result
	}
	if err := n.queueAlerts(ctx, r, &d); err != nil {
		return err
	}
	before := len(d.Open)
	d.advance(r, Alert{Source: source, Rule: r.Name, Mesh: n.m.Names.Prefix(), At: now}, found)
	if before == 0 && len(d.Open) == 0 {
		return nil
	}
	if data, _ := json.Marshal(d); bytes.Equal(data, stored.data) && now.Sub(d.At) < incidentsRefresh {
		return nil
	}
	d.At = now
	if won, err := n.putDocument(ctx, key, d, stored.revision, incidentsTTL); !won {
		return err
	}
	return n.queueAlerts(ctx, r, &d)
}

func (n *Notifier) queueAlerts(ctx context.Context, r *Rule, d *incidents) error {
	for _, in := range d.Open {
		for _, to := range r.Receivers {
			if !to.forPeople() || slices.Contains(in.Delivered, to.id()) {
				continue
			}
			it := newNotice(r, to, in.Alert.ID, n.m.Now(), alertDedupeWindow)
			it.Alert = in.Alert
			if n.view.sent(it.key) {
				in.Delivered = append(in.Delivered, to.id())
			} else if _, err := n.queue(ctx, it); err != nil {
				return err
			}
		}
	}
	return nil
}

// putDocument writes by compare-and-set. If another notifier wrote first, it returns false without an error.
func (n *Notifier) putDocument(ctx context.Context, key string, value any, revision uint64, ttl time.Duration) (won bool, err error) {
	data, err := json.Marshal(value)
	if err != nil {
		return false, fmt.Errorf("notify: encode %s: %w", key, err)
	}
	_, err = n.view.bucket.Put(ctx, key, data, revision, ttl)
	if errors.Is(err, mesh.ErrConflict) && revision != 0 {
		_, err = n.view.bucket.Put(ctx, key, data, 0, ttl) // the document may have expired, which the view cannot see
	}
	if errors.Is(err, mesh.ErrConflict) {
		return false, nil
	}
	return err == nil, err
}
