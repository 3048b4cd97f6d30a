package admin

import (
	"cmp"
	"context"

	"jetmesh/admin/client"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// withVariants completes a group with its most frequent variants.
func withVariants(g client.FailureGroup, variants []mesh.FailureVariant, count int) client.FailureGroup {
	g.VariantCount = count
	var list []client.FailureVariant
	for i, v := range variants {
		message, _ := apart(v.Error)
		to := client.FailureVariant{Key: v.Key, Total: v.Total, Retryable: v.Retryable, SampleId: v.Sample, SampleError: message}
		if g.Status == mesh.RecordFailed {
			to.Exhausted = v.Total - v.Retryable
		}
		if list = append(list, to); i == 0 {
			g.SampleError, g.Variants = message, &list
		}
	}
	return g
}

// showGroup removes the real errors that the token may not read.
func (a Actor) showGroup(g *client.FailureGroup) {
	if a.hidden(viewEvents, g.Consumer) == "" {
		return
	}
	g.SampleError = ""
	variants := orZero(g.Variants)
	for i := range variants {
		variants[i].SampleError = ""
	}
}

func orZero[T any](p *T) T { return *cmp.Or(p, new(T)) }

// unsearched is the consumer whose errors the token may not read, or "". A search would reveal them by its hits.
func unsearched(ctx context.Context) string {
	if actorOf(ctx).may(viewCommands) {
		return ""
	}
	return command.BridgeConsumer
}

// maySearch refuses a bulk action's search to a token that may act on records, but not view them.
func maySearch(ctx context.Context, text, view string) error {
	if text != "" && !actorOf(ctx).may(view) {
		return lacks(view)
	}
	return nil
}
