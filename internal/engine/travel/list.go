package travel

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/message/lineage"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
)

const (
	maxNames = 16
	// maxBaggage is below the W3C's 8 KiB, because baggage comes from outside, and is stored with every event.
	maxBaggage = 2 << 10
)

// A List names the headers that travel besides the tenant, which always does.
type List []string

// Check reports the names that cannot be listed.
func (l List) Check() error {
	if len(l) > maxNames {
		return check.Errorf("contextHeaders", "has %d names: list at most %d", len(l), maxNames)
	}
	var errs []error
	for i, name := range l {
		if reason := whyNot(name, l[:i]); reason != "" {
			errs = append(errs, check.Errorf("contextHeaders", "has %.80q, %s", name, reason))
		}
	}
	return errors.Join(errs...)
}

// Fill gives e the tenant and the listed headers of ctx, unless it has its own. It does not change the caller's map.
// It also calls [SetApart].
//
// In a batch, an event that names its cause gets that event's headers, and never another's. The batch's own context has none.
func (l List) Fill(ctx context.Context, e *mesh.Event) {
	if ctx.Value(stopKey{}) != nil {
		return
	}
	cause, _ := lineage.Split(e.TraceState)
	if sibling := lineage.Sibling(ctx, cause.ID); sibling != nil {
		ctx = sibling
	}
	batch := lineage.BatchOf(ctx)
	var ofCause context.Context
	if batch != nil {
		ofCause = batch.ContextOf(cause.ID)
	}
	SetApart(ctx, e)
	var headers map[string]string // made at the first need, since most events get none
	fill := func(name string) {
		if hasOwn(e, name) {
			return
		}
		value := mesh.Header(ctx, name)
		if value == "" && ofCause != nil {
			value = mesh.Header(ofCause, name)
		}
		switch {
		case name == lineage.Baggage && len(value) > maxBaggage:
			advice.LargeBaggage.WarnOnce(ctx, e.Type).Str("type", e.Type).Int("bytes", len(value)).
				Msg("baggage of more than 2 KiB does not travel: remove members before you write")
		case value != "":
			if headers == nil {
				headers = make(map[string]string, len(e.Headers)+len(l)+1)
				maps.Copy(headers, e.Headers)
				e.Headers = headers
			}
			headers[name] = value
		case batch != nil && ofCause == nil && batch.AnyHas(name):
			advice.BatchHeader.WarnOnce(ctx, e.Type+" "+name).Str("type", e.Type).Str("header", name).
				Msg("a header does not travel with the context of a whole batch: write with the Context of one event")
		}
	}
	fill(tenant.Header)
	for _, name := range l {
		fill(name)
	}
}

// hasOwn ignores case, since an event cannot have one header in two spellings.
func hasOwn(e *mesh.Event, name string) bool {
	for own := range e.Headers {
		if strings.EqualFold(own, name) {
			return true
		}
	}
	return false
}

func whyNot(name string, earlier List) string {
	reason := bounds.BadContextHeader(name)
	if reason == "" && slices.ContainsFunc(earlier, func(other string) bool { return strings.EqualFold(other, name) }) {
		return "which is listed twice: remove one"
	}
	return reason
}
