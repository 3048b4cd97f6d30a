package audit

import (
	"context"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"jetmesh/admin/client"
)

// Refusals keeps unauthenticated callers from filling the audit log. It logs an address's first refusal at once, and
// counts later ones in one entry a minute. Under a sustained flood from many addresses, it writes one entry a minute in
// total, which fills half of the log in a year.
type Refusals struct {
	audit   *Log
	limiter *rate.Limiter // limits the entries written for all addresses together

	mu        sync.Mutex
	byAddress map[string]*refusedAddress // the key "" collects the addresses beyond maxAddresses
}

type refusedAddress struct {
	latest   client.AuditEntry
	unlogged int
}

const (
	refusalInterval = time.Minute
	refusalBurst    = 100  // entries that may be written at once before the rate limit applies
	maxAddresses    = 1000 // limit on the client addresses that are counted separately
)

// NewRefusals returns a Refusals that writes to audit.
func NewRefusals(audit *Log) *Refusals {
	return &Refusals{audit: audit, limiter: rate.NewLimiter(rate.Every(refusalInterval), refusalBurst), byAddress: map[string]*refusedAddress{}}
}

// Record counts a refusal. If it is the first from its address, Record also writes the entry.
func (r *Refusals) Record(ctx context.Context, e client.AuditEntry) error {
	r.mu.Lock()
	caller := r.byAddress[e.Remote]
	if caller == nil && len(r.byAddress) >= maxAddresses {
		e.Remote = ""
		caller = r.byAddress[e.Remote]
	}
	first := caller == nil
	if first {
		caller = new(refusedAddress)
		r.byAddress[e.Remote] = caller
	}
	caller.latest = e
	caller.unlogged++
	r.mu.Unlock()
	if !first || !r.limiter.Allow() {
		return nil
	}
	return r.flush(ctx, caller)
}

// flush writes an entry for an address's refusals that are not logged yet.
func (r *Refusals) flush(ctx context.Context, caller *refusedAddress) error {
	r.mu.Lock()
	e, n := caller.latest, caller.unlogged
	caller.unlogged = 0
	r.mu.Unlock()
	if n > 1 {
		e.Count = n
	}
	err := r.audit.Write(ctx, e)
	if err != nil {
		r.mu.Lock()
		caller.unlogged += n
		r.mu.Unlock()
	}
	return err
}

// Run calls Summarize every minute, and once more when ctx ends.
func (r *Refusals) Run(ctx context.Context) error {
	tick := time.NewTicker(refusalInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			r.Summarize(ctx)
			return nil
		case <-tick.C:
			r.Summarize(ctx)
		}
	}
}

// Summarize writes an entry for each address with new refusals, in any order, and forgets idle addresses.
func (r *Refusals) Summarize(ctx context.Context) {
	var waiting []*refusedAddress
	r.mu.Lock()
	for remote, caller := range r.byAddress {
		switch {
		case caller.unlogged > 0:
			waiting = append(waiting, caller)
		case r.audit.Now().Sub(caller.latest.At) > refusalInterval:
			delete(r.byAddress, remote)
		}
	}
	r.mu.Unlock()
	for _, caller := range waiting {
		if !r.limiter.Allow() {
			return
		}
		if err := r.flush(ctx, caller); err != nil {
			return // the next Summarize writes the remaining entries
		}
	}
}

// Addresses returns how many addresses are being counted.
func (r *Refusals) Addresses() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.byAddress)
}
