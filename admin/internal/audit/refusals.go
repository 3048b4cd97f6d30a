package audit

import (
	"context"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"jetmesh/admin/client"
)

// Refusals keeps unauthenticated callers from filling the audit log. It logs the first refusal of an address at once, and the number
// of those that follow in one entry a minute. When many addresses go on for long there is one entry a minute for all: a year of that
// takes half of the log.
type Refusals struct {
	audit   *Log
	limiter *rate.Limiter // of entries

	mu        sync.Mutex
	byAddress map[string]*unknownCaller // by address; "" collects the overflow
}

type unknownCaller struct {
	latest   client.AuditEntry
	unlogged int
}

const (
	refusalInterval = time.Minute
	refusalBurst    = 100  // entries that may come at once
	maxAddresses    = 1000 // addresses that are known
)

func NewRefusals(audit *Log) *Refusals {
	return &Refusals{audit: audit, limiter: rate.NewLimiter(rate.Every(refusalInterval), refusalBurst), byAddress: map[string]*unknownCaller{}}
}

// Record counts a refusal, and writes the entry if it is the first of its address.
func (r *Refusals) Record(ctx context.Context, e client.AuditEntry) error {
	r.mu.Lock()
	of := r.byAddress[e.Remote]
	if of == nil && len(r.byAddress) >= maxAddresses {
		e.Remote = ""
		of = r.byAddress[e.Remote]
	}
	first := of == nil
	if first {
		of = new(unknownCaller)
		r.byAddress[e.Remote] = of
	}
	of.latest = e
	of.unlogged++
	r.mu.Unlock()
	if !first || !r.limiter.Allow() {
		return nil
	}
	return r.flush(ctx, of)
}

// flush writes an entry for an address's refusals that are not logged yet.
func (r *Refusals) flush(ctx context.Context, of *unknownCaller) error {
	r.mu.Lock()
	e, n := of.latest, of.unlogged
	of.unlogged = 0
	r.mu.Unlock()
	if n > 1 {
		e.Count = n
	}
	err := r.audit.Write(ctx, e)
	if err != nil {
		r.mu.Lock()
		of.unlogged += n
		r.mu.Unlock()
	}
	return err
}

// Run tells every minute until ctx ends, and then once more.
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

// Summarize logs the addresses with new refusals, in any order, and forgets the others.
func (r *Refusals) Summarize(ctx context.Context) {
	var waiting []*unknownCaller
	r.mu.Lock()
	for remote, of := range r.byAddress {
		switch {
		case of.unlogged > 0:
			waiting = append(waiting, of)
		case r.audit.Now().Sub(of.latest.At) > refusalInterval:
			delete(r.byAddress, remote)
		}
	}
	r.mu.Unlock()
	for _, of := range waiting {
		if !r.limiter.Allow() {
			return
		}
		if err := r.flush(ctx, of); err != nil {
			return // logged in a minute instead
		}
	}
}

// Addresses returns how many addresses are being counted.
func (r *Refusals) Addresses() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.byAddress)
}
