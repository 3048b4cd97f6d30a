//go:build unix

package drill

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/natscluster"
	"jetmesh/internal/retry"
)

const (
	listedDocuments = 2000    // documents that every listing must return
	listedSize      = 1 << 10 // bytes per document, so that a replica takes a moment to catch up
	listedKeys      = "drill.*"
)

func (s *servers) documents() engine.Documents {
	return engine.Documents{Mesh: s.mesh, Bucket: s.mesh.Names.AdminBucket()}
}

// storeListedDocuments stores the fixed set of documents that listings are checked against.
func (s *servers) storeListedDocuments(ctx context.Context) error {
	var all errgroup.Group
	all.SetLimit(64)
	for i := range listedDocuments {
		all.Go(func() error {
			_, err := s.documents().Put(ctx, strings.Replace(listedKeys, "*", fmt.Sprint(i), 1), make([]byte, listedSize), 0, 0)
			return err
		})
	}
	return all.Wait()
}

// A listing is one of the product's list operations. Its read function returns the set of entries.
type listing struct {
	name string
	read func(context.Context) (map[string]bool, error)
}

func (s *servers) listings() []listing {
	return []listing{
		{"documents of a bucket", func(ctx context.Context) (map[string]bool, error) {
			found := map[string]bool{}
			err := s.documents().All(ctx, listedKeys, func(key string, _ []byte, _ uint64) { found[key] = true })
			return found, err
		}},
		{"subscriptions", func(ctx context.Context) (map[string]bool, error) {
			found := map[string]bool{}
			list, err := engine.Of(s.mesh).Registry.Subscriptions(ctx)
			for _, sub := range list {
				if sub.Floor != nil { // the subscription's checkpoint was listed too
					found[sub.Name] = true
				}
			}
			return found, err
		}},
	}
}

// baseline reads the entries before the fault. It retries until the result is not empty, and gives a busy cluster as
// much time as after a fault.
func (l listing) baseline(ctx context.Context, logf func(string, ...any)) (entries map[string]bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	for first := true; ; first = false {
		entries, err = l.read(ctx)
		if err == nil && len(entries) > 0 {
			return entries, nil
		}
		if ctx.Err() != nil {
			return nil, fmt.Errorf("drill: the list of %s has %d entries: %w", l.name, len(entries), cmp.Or(err, ctx.Err()))
		}
		if first {
			logf("a list of %s before a replace ended after %d entries, trying again: %v", l.name, len(entries), err)
		}
		retry.Sleep(ctx, 100*time.Millisecond)
	}
}

// replace wipes the store of one server in a cluster. While that server catches up, every successful listing must still
// return all earlier entries. A listing that fails is allowed.
func (d *drill) replace(ctx context.Context, node *natscluster.Node, f Fault) error {
	s := d.servers
	before := map[string]map[string]bool{}
	for _, l := range s.listings() {
		var err error
		if before[l.name], err = l.baseline(ctx, d.logf); err != nil {
			return err
		}
	}
	if err := restartEmpty(ctx, node, f); err != nil {
		return err
	}
	reading, stop := context.WithCancel(ctx)
	var all errgroup.Group
	for _, l := range s.listings() {
		all.Go(func() error {
			d.checkListing(reading, l, before[l.name], node.Name)
			return nil
		})
	}
	err := s.awaitCaughtUp(ctx)
	stop()
	_ = all.Wait()
	return err
}

// checkListing reads a listing repeatedly until ctx ends, and adds a finding if earlier entries were ever missing.
func (d *drill) checkListing(ctx context.Context, l listing, before map[string]bool, node string) {
	lists, short, worst, without := 0, 0, len(before), ""
	for ; ctx.Err() == nil; retry.Sleep(ctx, 10*time.Millisecond) {
		read, cancel := context.WithTimeout(ctx, 5*time.Second)
		found, err := l.read(read)
		cancel()
		if err != nil {
			continue
		}
		lists++
		var missing []string
		for key := range before {
			if !found[key] {
				missing = append(missing, key)
			}
		}
		if len(missing) > 0 {
			short++
		}
		if there := len(before) - len(missing); there < worst {
			worst = there
			without = slices.Min(missing)
		}
	}
	d.logf("%d lists of %s while %s caught up, %d of them incomplete", lists, l.name, node, short)
	if short > 0 {
		d.addFinding(Finding{Rule: "list", Text: fmt.Sprintf("%d of %d lists of %s were incomplete while %s caught up with the cluster: the worst had %d of %d entries, and not %s",
			short, lists, l.name, node, worst, len(before), without)})
	}
}
