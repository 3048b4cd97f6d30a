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

	"jetmesh/internal/retry"
	"jetmesh/internal/testkit/natscluster"
	"jetmesh/mesh"
)

const (
	listed     = 2000    // documents, for lists to be complete or not
	listedSize = 1 << 10 // of each, so that a replica needs a moment to catch up with them
	listedKeys = "drill.*"
)

func (s *servers) documents() mesh.Documents {
	return mesh.Documents{Mesh: s.mesh, Bucket: s.mesh.Names.AdminBucket()}
}

// fillList stores documents that nobody changes.
func (s *servers) fillList(ctx context.Context) error {
	var all errgroup.Group
	all.SetLimit(64)
	for i := range listed {
		all.Go(func() error {
			_, err := s.documents().Put(ctx, strings.Replace(listedKeys, "*", fmt.Sprint(i), 1), make([]byte, listedSize), 0, 0)
			return err
		})
	}
	return all.Wait()
}

// A list is something that the product lists for operators and for itself.
type list struct {
	name string
	read func(context.Context) (map[string]bool, error)
}

func (s *servers) lists() []list {
	return []list{
		{"documents of a bucket", func(ctx context.Context) (map[string]bool, error) {
			found := map[string]bool{}
			err := s.documents().All(ctx, listedKeys, func(key string, _ []byte, _ uint64) { found[key] = true })
			return found, err
		}},
		{"subscriptions", func(ctx context.Context) (map[string]bool, error) {
			found := map[string]bool{}
			list, err := s.mesh.Subscriptions(ctx)
			for _, sub := range list {
				if sub.Floor != nil { // by its checkpoint
					found[sub.Name] = true
				}
			}
			return found, err
		}},
	}
}

// complete reads a list from a cluster that is current.
func (l list) complete(ctx context.Context) (entries map[string]bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for {
		entries, err = l.read(ctx)
		if err == nil && len(entries) > 0 {
			return entries, nil
		}
		if ctx.Err() != nil {
			return nil, fmt.Errorf("drill: the list of %s has %d entries: %w", l.name, len(entries), cmp.Or(err, ctx.Err()))
		}
		retry.Sleep(ctx, 100*time.Millisecond)
	}
}

// replace loses the store of one server of a cluster. Until it has caught up, whatever was listed before must be listed. A failed
// listing does not count as incomplete.
func (d *drill) replace(ctx context.Context, node *natscluster.Node, f Fault) error {
	s := d.servers
	before := map[string]map[string]bool{}
	for _, l := range s.lists() {
		var err error
		if before[l.name], err = l.complete(ctx); err != nil {
			return err
		}
	}
	if err := lose(ctx, node, f); err != nil {
		return err
	}
	reading, stop := context.WithCancel(ctx)
	var all errgroup.Group
	for _, l := range s.lists() {
		all.Go(func() error {
			d.compare(reading, l, before[l.name], node.Name)
			return nil
		})
	}
	err := s.awaitCurrent(ctx)
	stop()
	_ = all.Wait()
	return err
}

// compare reads a list again and again until ctx ends.
func (d *drill) compare(ctx context.Context, l list, before map[string]bool, node string) {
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
			worst, without = there, slices.Min(missing)
		}
	}
	d.say("%d lists of %s while %s caught up, %d of them incomplete", lists, l.name, node, short)
	if short > 0 {
		d.note(Finding{Rule: "list", Text: fmt.Sprintf("%d of %d lists of %s were incomplete while %s caught up with the cluster: the worst had %d of %d entries, and not %s",
			short, lists, l.name, node, worst, len(before), without)})
	}
}
