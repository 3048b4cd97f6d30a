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

	"jetmesh/admin/client"
	"jetmesh/internal/retry"
	hooks "jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
)

// allowReceiver lets webhooks reach the receiver, which listens on loopback.
var allowReceiver = []string{"--webhook-ssrf-allowed-hosts", "127.0.0.1"}

// startWebhooks starts the receiver and creates the endpoints. Until stop is called, it notes how long each
// loss of NATS's data takes endpoints away.
func (d *drill) startWebhooks(ctx context.Context) (stop func(), err error) {
	server := httptest.NewServer(&d.receiver)
	for began := time.Now(); ; retry.Sleep(ctx, 200*time.Millisecond) {
		if err = d.createEndpoints(ctx, server.URL); err == nil {
			break
		}
		if ctx.Err() != nil || time.Since(began) > startTimeout {
			server.Close()
			return nil, fmt.Errorf("drill: create the webhook endpoints: %w", err)
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		for ; ctx.Err() == nil; retry.Sleep(ctx, time.Second) {
			wipes := d.openWipes()
			if len(wipes) == 0 || !d.hasAllEndpoints(ctx) {
				continue
			}
			d.mu.Lock()
			for _, wipe := range wipes {
				d.hookOutages = append(d.hookOutages, span{wipe.from, time.Now()})
			}
			d.mu.Unlock()
		}
	})
	return func() { cancel(); watching.Wait(); server.Close() }, nil
}

func (d *drill) hasAllEndpoints(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	list, err := hooks.NewRegistry(d.servers.mesh).Current(ctx)
	return err == nil && len(list) >= len(endpoints)
}

func (d *drill) openWipes() []span {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.wipes[len(d.hookOutages):])
}

// createEndpoints creates the endpoints that are missing.
func (d *drill) createEndpoints(ctx context.Context, receiverURL string) error {
	c, err := d.login(ctx, admins[0])
	if err != nil {
		return err
	}
	defer c.Close()
	list, err := c.ListWebhookEndpoints(ctx)
	if err != nil {
		return err
	}
	for _, e := range endpoints {
		if slices.ContainsFunc(list.Items, func(found client.WebhookEndpoint) bool { return found.Name == e.name }) {
			continue
		}
		_, err := c.CreateWebhookEndpoint(ctx, client.WebhookEndpointInput{
			Name: e.name, Url: receiverURL + "/" + e.name, Consumers: []string{e.consumer}, Ordered: e.ordered, AllTenants: true, Secret: rand.Text(),
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// openWebhooks counts the events that an endpoint has yet to accept, and what else the queues have to send.
func (d *drill) openWebhooks(ctx context.Context) (n int, err error) {
	rows, err := queryAll[struct{ EventID, Consumer string }](ctx, d, `select id::text, consumer from mesh.outbox where status <> 'skipped'`)
	for _, row := range rows {
		if d.receiver.isMissing(row.Consumer, row.EventID) {
			n++
		}
	}
	queued, queuesErr := hookqueue.Of(d.servers.mesh).Backlogs(ctx)
	for _, b := range queued {
		n += b.Events() + len(b.Gaps)
	}
	return n + len(d.openWipes()), cmp.Or(err, queuesErr)
}
