//go:build unix

package drill

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net/http/httptest"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/drill/workload"
	"jetmesh/internal/retry"
	hooks "jetmesh/webhook/endpoints"
)

// allowReceiver lets webhooks reach the receiver, which listens on loopback.
var allowReceiver = []string{"--webhook-ssrf-allowed-hosts", "127.0.0.1"}

// startWebhooks starts the receiver and creates the endpoints. After each wipe it restores them, until stop is called.
func (d *drill) startWebhooks(ctx context.Context) (stop func(), err error) {
	server := httptest.NewServer(&d.receiver)
	for began := time.Now(); ; retry.Sleep(ctx, 200*time.Millisecond) {
		if _, err = d.createEndpoints(ctx, server.URL); err == nil {
			break
		}
		if ctx.Err() != nil || time.Since(began) > startTimeout {
			server.Close()
			return nil, fmt.Errorf("drill: create the webhook endpoints: %w", err)
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	var restoring sync.WaitGroup
	restoring.Go(func() {
		for ; ctx.Err() == nil; retry.Sleep(ctx, time.Second) {
			wipes := d.wipesToRestore()
			if len(wipes) == 0 {
				continue
			}
			if err := d.restoreWebhooks(ctx, server.URL); err != nil {
				d.logf("restore webhooks: %v", err)
				continue
			}
			d.mu.Lock()
			for _, wipe := range wipes {
				d.hookOutages = append(d.hookOutages, span{wipe.from, time.Now()})
			}
			d.mu.Unlock()
		}
	})
	return func() { cancel(); restoring.Wait(); server.Close() }, nil
}

func (d *drill) wipesToRestore() []span {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.wipes[len(d.hookOutages):])
}

// noteRouterGaps records the events that the stream has taken from the ordered endpoints' router since it was filled.
// A relay stores such a gap before it trims. So a full stream without a gap excuses nothing.
func (d *drill) noteRouterGaps(ctx context.Context, filled time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	retry.Sleep(ctx, 2*time.Second) // a relay may still be trimming
	router := hooks.RouterOf(workload.Ordered)
	gaps, err := d.servers.mesh.Gaps(ctx, router)
	for err != nil && retry.Sleep(ctx, 250*time.Millisecond) == nil {
		gaps, err = d.servers.mesh.Gaps(ctx, router)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, gap := range gaps {
		if gap.Until.After(filled) {
			d.routerGaps = append(d.routerGaps, span{gap.Since, gap.Until})
		}
	}
	return err
}

// createEndpoints creates any missing endpoints, and returns the ids of all endpoints.
func (d *drill) createEndpoints(ctx context.Context, receiverURL string) (ids []string, err error) {
	// The stream is in commit order only once the consumer has an ordered owner.
	if _, found, err := d.servers.mesh.Durable(ctx, d.servers.mesh.Names.OwnerDurable(workload.Ordered)); !found {
		return nil, cmp.Or(err, fmt.Errorf("%s has no owner yet", workload.Ordered))
	}
	c, err := d.login(ctx, admins[0])
	if err != nil {
		return nil, err
	}
	defer c.Close()
	list, err := c.ListWebhookEndpoints(ctx)
	if err != nil {
		return nil, err
	}
	for _, e := range endpoints {
		if i := slices.IndexFunc(list.Items, func(found client.WebhookEndpoint) bool { return found.Name == e.name }); i >= 0 {
			ids = append(ids, list.Items[i].Id)
			continue
		}
		created, err := c.CreateWebhookEndpoint(ctx, client.WebhookEndpointInput{
			Name: e.name, Url: receiverURL + "/" + e.name, Consumers: []string{e.consumer}, Ordered: e.ordered, AllTenants: true, Secret: rand.Text(),
		})
		if err != nil {
			return nil, err
		}
		ids = append(ids, created.Id)
	}
	return ids, nil
}

// restoreWebhooks does an operator's work after a wipe: it recreates the endpoints, and replays the events that they
// may have missed from each outbox.
func (d *drill) restoreWebhooks(ctx context.Context, receiverURL string) error {
	ids, err := d.createEndpoints(ctx, receiverURL)
	if err != nil {
		return err
	}
	missing, err := d.missingWebhooks(ctx)
	if err != nil || len(missing) == 0 {
		return err
	}
	missed := span{slices.MinFunc(missing, time.Time.Compare).Add(-time.Second), time.Now()}
	var replays errgroup.Group
	for _, name := range admins {
		replays.Go(func() error { return d.replayWebhooks(ctx, name, ids, missed) })
	}
	return replays.Wait()
}

func (d *drill) replayWebhooks(ctx context.Context, process string, ids []string, missed span) error {
	c, err := d.login(ctx, process)
	if err != nil {
		return err
	}
	defer c.Close()
	var jobs errgroup.Group // at once, because an endpoint's wait for its replay counts as its delay
	for _, id := range ids {
		jobs.Go(func() error {
			job, err := c.ReplayToWebhookEndpoint(ctx, id, client.WebhookReplay{From: missed.from, To: missed.to, Reason: "drill"})
			if err == nil {
				job, err = c.Wait(ctx, job.Id, nil)
			}
			if job.RefusedCount > 0 {
				d.logf("replay to endpoint %s refused %d events: %+v", id, job.RefusedCount, job.Refused[:min(len(job.Refused), 3)])
			}
			if err == nil && job.Done != job.Total {
				return fmt.Errorf("job %s is %s, at %d of %d", job.Id, job.State, job.Done, job.Total)
			}
			return err
		})
	}
	return jobs.Wait()
}

// missingWebhooks returns the creation times of the events that an endpoint has yet to accept.
func (d *drill) missingWebhooks(ctx context.Context) (created []time.Time, err error) {
	rows, err := queryAll[struct {
		EventID, Consumer string
		CreatedAt         time.Time
	}](ctx, d, `select id::text, consumer, created_at from mesh.outbox where status <> 'skipped'`)
	for _, row := range rows {
		if d.receiver.isMissing(row.Consumer, row.EventID) {
			created = append(created, row.CreatedAt)
		}
	}
	return created, err
}
