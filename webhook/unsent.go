package webhook

import (
	"context"
	"slices"
	"strings"
	"time"
)

// Unsent reports events that passed an endpoint's filters, but that it was not allowed to get. Its times are those from
// which a resend covers the events.
type Unsent struct {
	TenantsSince time.Time `json:"tenantsSince,omitzero"` // events had a tenant, and nobody had chosen the endpoint's tenants
	ChosenAt     time.Time `json:"chosenAt,omitzero"`     // when an operator chose them
	Resent       bool      `json:"resent,omitempty"`      // an operator has resent those events, or has declined to
	ResentBy     string    `json:"resentBy,omitempty"`    // the ids of the outboxes that have resent theirs, separated by spaces

	Types      string    `json:"types,omitempty"`     // types that nobody had offered to the endpoint's tenant, separated by spaces
	TypesSince time.Time `json:"typesSince,omitzero"` // zero once an operator has accepted that
	AllTypes   bool      `json:"allTypes,omitempty"`  // no other type was offered either
}

const maxUnsentTypes = 20

// AddTenant adds an event that has a tenant, and reports whether u changed.
func (u *Unsent) AddTenant(since time.Time) bool {
	if !u.TenantsSince.IsZero() && !since.Before(u.TenantsSince) {
		return false
	}
	u.TenantsSince = since
	u.Resent = false
	u.ResentBy = ""
	return true
}

// AddType adds an event whose type is not offered, and reports whether u changed. listed says that the endpoint's
// filter has exactly this type. An accepted type changes nothing, unless all types are withheld.
func (u *Unsent) AddType(name string, since time.Time, listed, all bool) bool {
	types := strings.Fields(u.Types)
	isNew := !slices.Contains(types, name) && (listed || len(types) < maxUnsentTypes)
	raisesAlarm := all && (!u.AllTypes || u.TypesSince.IsZero())
	if !isNew && !raisesAlarm && !since.Before(u.TypesSince) {
		return false
	}
	if isNew {
		u.Types = strings.Join(append(types, name), " ")
	}
	if u.TypesSince.IsZero() || since.Before(u.TypesSince) {
		u.TypesSince = since
	}
	u.AllTypes = all
	return true
}

// accepted returns u after an operator has dismissed it. Only a choice ends the report that nobody has chosen.
func (u Unsent) accepted() Unsent {
	u.Resent = !u.TenantsSince.IsZero() && !u.ChosenAt.IsZero()
	u.TypesSince = time.Time{}
	return u
}

// ChangeUnsent applies fn to an endpoint's [Unsent], and stores the result unless fn returns false. It may call fn again.
func (s States) ChangeUnsent(ctx context.Context, subscription, endpoint string, fn func(*Unsent) bool) error {
	_, err := s.change(ctx, subscription, endpoint, func(st *State) bool { return fn(&st.Unsent) })
	return err
}

// NoteChoice sets [Unsent].ChosenAt, unless it is set.
func (s States) NoteChoice(ctx context.Context, subscription, endpoint string) error {
	return s.ChangeUnsent(ctx, subscription, endpoint, func(u *Unsent) bool {
		if !u.ChosenAt.IsZero() {
			return false
		}
		u.ChosenAt = s.m.Now().UTC()
		return true
	})
}
