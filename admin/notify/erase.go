package notify

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/mesh"
)

// An erasure removes the error texts of one aggregate from waiting notifications and alerts, open incidents and
// findings. The messages are still sent.
type erasure struct {
	Mesh                       *mesh.Mesh
	AggregateType, AggregateID string
	Sources                    []string                 // source ids of the aggregate's outbox
	Covers                     func(*Notification) bool // reports whether a notification is about the aggregate
}

func (e erasure) bucket() engine.Documents {
	return engine.Documents{Mesh: e.Mesh, Bucket: e.Mesh.Names.RulesBucket()}
}

// find lists the keys of the documents that hold error texts of the aggregate.
func (e erasure) find(ctx context.Context) (keys []string, err error) {
	err = e.bucket().All(ctx, ">", func(key string, data []byte, _ uint64) {
		if erased, _ := e.redact(key, data); erased != nil {
			keys = append(keys, key)
		}
	})
	return keys, err
}

// erase rewrites one document. A notifier that is sending it loses its compare-and-set, so it cannot store the text
// again.
func (e erasure) erase(ctx context.Context, key string) error {
	for range 10 {
		data, revision, found, err := e.bucket().Get(ctx, key)
		if err != nil || !found {
			return err
		}
		erased, ttl := e.redact(key, data)
		if erased == nil {
			return nil
		}
		if data, err = json.Marshal(erased); err != nil {
			return err
		}
		if _, err = e.bucket().Put(ctx, key, data, revision, ttl); !errors.Is(err, mesh.ErrConflict) {
			return err
		}
	}
	return mesh.ErrConflict
}

// redact returns the document with the aggregate's texts removed, and its TTL. It returns nil if there are no such
// texts.
func (e erasure) redact(key string, data []byte) (document any, ttl time.Duration) {
	changed := false
	switch {
	case strings.HasPrefix(key, noticeKey), strings.HasPrefix(key, alertKey):
		n, ok := decodeNotice(key, data, 0)
		if !ok {
			return nil, 0
		}
		document = n
		ttl = n.ttl(e.Mesh.Now())
		changed = e.eraseAlert(n.Alert)
		if about := n.Notification; about != nil && about.ErrorMessage != "" && e.Covers(about) {
			about.ErrorMessage = ""
			changed = true
		}
	case strings.HasPrefix(key, incidentsKey):
		var d incidents
		if json.Unmarshal(data, &d) != nil {
			return nil, 0
		}
		document = &d
		ttl = incidentsTTL
		for _, in := range d.Open {
			changed = e.eraseAlert(in.Alert) || changed
		}
	case strings.HasPrefix(key, findingsKey):
		var f findings
		if json.Unmarshal(data, &f) != nil || !slices.ContainsFunc(f.Sources, func(s string) bool { return slices.Contains(e.Sources, s) }) {
			return nil, 0
		}
		document = &f
		ttl = findingsTTL
		for i := range f.Problems {
			changed = e.eraseSample(&f.Problems[i].Cause) || changed
		}
	}
	if !changed {
		return nil, 0
	}
	return document, ttl
}

func (e erasure) eraseAlert(a *Alert) (changed bool) {
	if a == nil {
		return false
	}
	for i := range a.Causes {
		changed = e.eraseSample(&a.Causes[i]) || changed
	}
	return changed
}

// eraseSample clears a sample that starts with the aggregate. That is the only way to match, because an alert names
// neither the event nor its outbox.
func (e erasure) eraseSample(c *Cause) bool {
	aggregate := strings.TrimSuffix(sampleOf(e.AggregateType, e.AggregateID, "x"), "x")
	if !strings.HasPrefix(c.Sample, aggregate) {
		return false
	}
	c.Sample = ""
	return true
}
