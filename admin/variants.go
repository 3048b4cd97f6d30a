package admin

import (
	"context"

	"jetmesh/admin/client"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// withVariants completes a group with its most frequent variants.
func withVariants(g client.FailureGroup, variants []mesh.FailureVariant, count int) client.FailureGroup {
	g.VariantCount = count
	for i, v := range variants {
		message, _ := apart(v.Error)
		to := client.FailureVariant{Key: v.Key, Total: v.Total, Retryable: v.Retryable, SampleId: v.Sample, SampleError: message}
		if g.Status == mesh.RecordFailed {
			to.Exhausted = v.Total - v.Retryable
		}
		if g.Variants = append(g.Variants, to); i == 0 {
			g.SampleError = message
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
	for i := range g.Variants {
		g.Variants[i].SampleError = ""
	}
}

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
