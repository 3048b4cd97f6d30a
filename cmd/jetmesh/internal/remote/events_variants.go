package remote

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/quantity"
)

// errorFilter holds the flags that select events and dead letters by their error.
type errorFilter struct {
	groups, variants []string
	text             searchText
}

func (f *errorFilter) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVar(&f.groups, "group", nil, "only this failure group, as events summary --errors shows it; may be repeated")
	flags.StringArrayVar(&f.variants, "variant", nil, "only this variant of a failure group, such as 503; may be repeated")
	settings.CommandLineOnly(cmd, "group", "variant")
	f.text.register(cmd)
}

func (f *errorFilter) isSet() bool { return len(f.groups)+len(f.variants) > 0 || f.text != "" }

// searchText is the value of --error-text.
type searchText string

func (t *searchText) register(cmd *cobra.Command) {
	cmd.Flags().Var(t, "error-text", "only failures whose error contains this text, ignoring case")
	settings.CommandLineOnly(cmd, "error-text")
}

func (t *searchText) String() string { return string(*t) }
func (t *searchText) Type() string   { return "string" }

// Set refuses an empty text: an unset shell variable must not widen a replay or a skip.
func (t *searchText) Set(value string) error {
	if value == "" {
		return errors.New("must not be empty")
	}
	*t = searchText(value)
	return nil
}

// showVariants prints a row for each variant of each failure group, with a sample error.
func showVariants(t *operate.Table, groups []client.FailureGroup) {
	t.Header("GROUP", "VARIANT", "EVENTS", "SUBSCRIBER", "TYPE", "ERROR", "SINCE", "NEXT RETRY")
	t.Terminal(operate.Whole("GROUP"), operate.Whole("VARIANT").Optional(1), operate.Whole("EVENTS"), operate.Cut("SUBSCRIBER", 10), typeColumn.Optional(2), operate.Cut("ERROR", 28),
		operate.Whole("SINCE").Optional(3), operate.Whole("NEXT RETRY").Optional(4))
	for _, g := range groups {
		rest := client.FailureVariant{Total: g.Total, Exhausted: g.Exhausted, Retryable: g.Retryable}
		row := func(v client.FailureVariant) {
			events := operate.Failing(v.Exhausted, v.Retryable)
			switch {
			case g.Replaced == g.Total:
				events = operate.DualText{Terminal: quantity.Number(v.Total) + " replaced"}
			case g.Status != "failed":
				events = operate.DualText{Terminal: quantity.Number(v.Total) + " " + stateWord(string(g.Status), false)}
			case g.Planned == g.Total:
				events = operate.DualText{Terminal: quantity.Number(v.Total) + " postponed"}
			case g.Planned > 0: // variants do not count them
				events.Terminal += " (" + quantity.Number(g.Planned) + " of the group postponed)"
			}
			if g.VariantCount < 2 {
				v.Key = "" // the group is enough to select its events
			}
			t.Row(g.Fingerprint, v.Key, events, operate.Subscription(cmp.Or(g.Subscription, g.Consumer)), g.EventType, errorCell(g.ErrorCode, cmp.Or(v.SampleError, g.Error)),
				g.FirstSeenAt, g.NextRetryAt)
		}
		for _, v := range variantsOf(&g) {
			row(v)
			rest.Total = rest.Total - v.Total
			rest.Exhausted = rest.Exhausted - v.Exhausted
			rest.Retryable = rest.Retryable - v.Retryable
		}
		if n := g.VariantCount - len(variantsOf(&g)); n > 0 {
			rest.Key = fmt.Sprintf("%d more", n)
		}
		if rest.Total > 0 {
			row(rest)
		}
	}
}

func variantsOf(g *client.FailureGroup) []client.FailureVariant {
	return *cmp.Or(g.Variants, new([]client.FailureVariant))
}

// variantCounts formats the size of each variant, such as "503=280,422=20".
func variantCounts(g *client.FailureGroup) string {
	var parts []string
	for _, v := range variantsOf(g) {
		parts = append(parts, fmt.Sprintf("%s=%d", v.Key, v.Total))
	}
	return strings.Join(parts, ",")
}
