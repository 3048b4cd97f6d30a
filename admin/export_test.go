package admin

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/bulk"
	"jetmesh/admin/internal/idempotency"
	"jetmesh/admin/internal/peers"
)

// Routes are those of the server, as "GET /path".
func (a *Admin) Routes() (all []string) {
	for _, r := range a.server.App().GetRoutes(true) {
		all = append(all, r.Method+" "+r.Path)
	}
	for id := range a.server.Operations {
		for _, op := range a.server.Cfg.Spec.Operations {
			if op.ID == id {
				all = append(all, op.Method+" "+op.Path)
			}
		}
	}
	return all
}

// BeginRepeat leaves the mark of a request that is at work.
func (a *Admin) BeginRepeat(ctx context.Context, tokenID, key, fingerprint string) error {
	_, _, _, err := idempotency.NewStore(a.cfg.Mesh).Begin(ctx, bucket.OutboxID{}, tokenID, key, fingerprint)
	return err
}

// WriteAudit writes an entry.
func (a *Audit) WriteAudit(ctx context.Context, e client.AuditEntry) error {
	return a.log.Write(ctx, e)
}

// At lets the log believe that it is later.
func (a *Audit) At(now func() time.Time) { a.log.Now = now }

// At lets the tokens believe that it is later.
func (t *Tokens) At(now func() time.Time) { t.store.Now = now }

// Fingerprint of a request.
func Fingerprint(parts ...string) string { return bucket.Digest(parts...) }

// SummarizeRefusals tells of the callers that are not known, as is done each minute.
func (a *Admin) SummarizeRefusals(ctx context.Context) { a.server.Refusals.Summarize(ctx) }

// NoteRefusal notes a refusal of somebody who is not known, and returns how many addresses are remembered.
func (a *Admin) NoteRefusal(ctx context.Context, e client.AuditEntry) (addresses int, err error) {
	err = a.server.Refusals.Record(ctx, e)
	return a.server.Refusals.Addresses(), err
}

// LookAtEndpoints does now what an admin server does every 15 seconds.
func (a *Admin) LookAtEndpoints(ctx context.Context) {
	_ = a.deps.NewHookKeeper(a.log).Reconcile(ctx)
}

// KeepWebhooks is the part of Run that looks after webhook endpoints.
func (a *Admin) KeepWebhooks(ctx context.Context) error {
	hooks := a.deps.NewHookKeeper(a.log)
	var parts errgroup.Group
	for _, part := range []func(context.Context) error{a.Service.Backup.Run, a.peers.Run, hooks.Run, hooks.WatchQueues} {
		parts.Go(func() error { return part(ctx) })
	}
	return parts.Wait()
}

// Knows reports whether the watch has brought a token.
func (t *Tokens) Knows(id string) bool {
	return t.store.Knows(id)
}

// HoldPaced keeps jobs that have a pace from their next step until release is called. Call it before there is such a job.
func (j *Jobs) HoldPaced() (release func()) {
	held, sleep := make(chan struct{}), j.runner.Sleep
	j.runner.Sleep = func(ctx context.Context, d time.Duration) {
		select {
		case <-held:
		case <-ctx.Done():
		}
		sleep(ctx, d)
	}
	return func() { close(held) }
}

// PreviewLookFor is how long a preview examines its targets.
const PreviewLookFor = bulk.ExamineTimeout

// Peers returns the server's link to other outboxes.
func (a *Admin) Peers() *peers.Peers { return a.peers }
