package remote

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/text/quantity"
)

func newMap(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "map [NAME]", Short: "Show which services write and handle which event types", Args: settings.CheckArgs(cobra.MaximumNArgs(1)),
		Long: `Show which service writes or publishes which event type, and which handles it, over all outboxes.
Rates are events per minute, over the last five minutes.

Without NAME or a flag, the map has one line for each service. Otherwise it has one for each type
and handler. NAME is a service, event type or subscriber.`,
		Example: "  jetmesh map\n  jetmesh map billing\n  jetmesh map order.placed\n  jetmesh map --flagged"}
	var p client.GetMapParams
	cmd.Flags().StringVar(&p.Search, "search", "", "only types with this `text` in their name, or in that of a service or subscriber")
	cmd.Flags().BoolVar(&p.Flagged, "flagged", false, "only types that nobody handles, and handlers that get no events")
	types := cmd.Flags().Bool("types", false, "list all types instead of the services")
	settings.CommandLineOnly(cmd, "search", "flagged", "types")
	withAPI(s, cmd, func(c *adminCall, args []string) error {
		p.Focus = strings.Join(args, "")
		var m client.MeshMap
		get := func(ctx context.Context) (_ client.MeshMap, err error) {
			if m, err = c.getMap(ctx, p); err == nil && m.Complete && len(m.Types)+len(m.Services) == 0 && p.Focus != "" && p == (client.GetMapParams{Focus: p.Focus}) {
				err = operate.NotFound(fmt.Sprintf("the map has no service, type or subscriber named %q: try --search", p.Focus))
			}
			return m, err
		}
		byService := !*types && p == client.GetMapParams{}
		err := printOne(c, get, func(t *operate.Table, _ operate.Answer[client.MeshMap]) {
			if byService {
				showServices(t, &m)
			} else {
				showTypes(t, m.Types, p)
			}
		})
		if err == nil {
			printMapHints(c, &m, byService)
		}
		return err
	})
	return AddAPIFlags(s, cmd)
}

// getMap groups a terminal's map by the services that run the subscriptions.
func (c *adminCall) getMap(ctx context.Context, p client.GetMapParams) (client.MeshMap, error) {
	p.ByService = c.terminal()
	return c.GetMap(ctx, p)
}

func showServices(t *operate.Table, m *client.MeshMap) {
	t.Header("SERVICE", "TYPES OUT", "OUT/MIN", "TYPES IN", "IN/MIN", "FAILING", "FLAGS", "SENDS TO")
	t.Terminal(operate.Whole("SERVICE"), operate.Whole("TYPES OUT").Optional(3), operate.Whole("OUT/MIN"), operate.Whole("TYPES IN").Optional(4), operate.Whole("IN/MIN"), operate.Whole("FAILING"),
		operate.Cut("FLAGS", 20).Optional(1), operate.Cut("SENDS TO", 16).Optional(2))
	troubles := troublesOfServices(m.Types)
	for _, s := range m.Services {
		var flags []string
		if s.Unhandled > 0 {
			flags = append(flags, fmt.Sprint(s.Unhandled, " unhandled"))
		}
		if s.Idle > 0 {
			flags = append(flags, fmt.Sprint(s.Idle, " idle"))
		}
		flagged := operate.DualText{Terminal: strings.Join(slices.Concat(troubles[s.Name], flags), ", "), Piped: strings.Join(flags, ", ")}
		t.Row(s.Name, unlessZero(s.Writes), mapRate(s.OutPerMinute), unlessZero(s.Handles), mapRate(s.InPerMinute),
			unlessZero(s.Retrying+s.Exhausted), flagged, fewServices(s.SendsTo))
	}
}

// troublesOfServices returns, by service, the troubles of its subscriptions.
func troublesOfServices(types []client.MapType) map[string][]string {
	all := map[string][]string{}
	for i := range types {
		for _, h := range types[i].Handlers {
			for _, trouble := range troublesOf(&h) {
				if !slices.Contains(all[h.Service], trouble) {
					all[h.Service] = append(all[h.Service], trouble)
				}
			}
		}
	}
	return all
}

// troublesOf says why a handler's subscription takes no events, or takes them late. It leaves out failures, which have a column.
func troublesOf(h *client.MapHandler) (words []string) {
	if h.Health != nil {
		state := h.Health.State
		if !slices.Contains([]string{subhealth.Healthy, subhealth.Failing, subhealth.Retrying}, state) {
			words = append(words, strings.ReplaceAll(state, "-", " "))
		}
	}
	if h.State == client.MapPaused || h.State == client.MapStopped {
		words = append(words, stateNotes[h.State])
	}
	return slices.Compact(words)
}

// showTypes prints a line for each handler of a type, and for each consumer that lacks one. The server selects whole
// types, so the lines that the parameters do not concern are left out here.
func showTypes(t *operate.Table, types []client.MapType, p client.GetMapParams) {
	t.Header("TYPE", "FROM", "TO", "PER MIN", "FAILING", "NOTE")
	t.Terminal(operate.Cut("TYPE", 30), operate.Cut("FROM", 12), operate.Cut("TO", 16), operate.Whole("PER MIN"), operate.Whole("FAILING"), operate.Cut("NOTE", 15))
	for i := range types {
		ty := &types[i]
		row := func(from []string, names []string, flagged bool, cells ...any) {
			if (flagged || !p.Flagged) && (p.Focus == "" || p.Focus == ty.EventType || slices.Contains(slices.Concat(from, names), p.Focus)) {
				t.Row(append([]any{ty.EventType, fewServices(from)}, cells...)...)
			}
		}
		for _, h := range ty.Handlers {
			if h.State == client.MapMissing && slices.ContainsFunc(ty.Unhandled, func(u client.MapUnhandled) bool { return lacks(u, &h) }) {
				continue // the line of the unhandled consumer has its failures
			}
			var from []string
			for _, in := range h.From {
				from = append(from, in.Service)
			}
			row(from, []string{h.Service, h.Subscription, h.Consumer}, h.Idle,
				cmp.Or(h.Subscription, h.Service), mapRate(h.PerMinute), unlessZero(h.Retrying+h.Exhausted), handlerNote(&h))
		}
		for _, u := range ty.Unhandled {
			from, rate, failing := unhandledLoad(ty, u)
			row(from, []string{u.Service, u.Subscription, u.Consumer}, true, u.Consumer, mapRate(rate), unlessZero(failing), unhandledNotes[u.Reason])
		}
	}
}

func lacks(u client.MapUnhandled, h *client.MapHandler) bool {
	return u.Consumer == h.Consumer && u.Subscription == h.Subscription
}

// unhandledLoad returns the services that send a type to a consumer without a handler, their rate, and the failures.
func unhandledLoad(t *client.MapType, u client.MapUnhandled) (from []string, perMinute float64, failing int) {
	direct := slices.ContainsFunc(t.Writers, func(w client.MapWriter) bool { return w.Consumer == u.Consumer })
	for _, w := range t.Writers {
		if w.Consumer == u.Consumer || !direct && w.Consumer == "" {
			from = append(from, w.Service)
			perMinute += w.PerMinute
		}
	}
	for i := range t.Handlers {
		if h := &t.Handlers[i]; h.State == client.MapMissing && lacks(u, h) {
			failing += h.Retrying + h.Exhausted
		}
	}
	return from, perMinute, failing
}

var unhandledNotes = map[client.MapUnhandledReason]string{
	client.MapNoSubscriber: "no subscriber", client.MapNoSubscription: "no subscription", client.MapNoHandler: "no handler",
}

var stateNotes = map[client.MapHandlerState]string{client.MapPaused: "paused", client.MapStopped: "no process", client.MapMissing: "no handler"}

// handlerNote tells a terminal the subscription's health. A pipe gets only the notes that scripts read.
func handlerNote(h *client.MapHandler) operate.DualText {
	var notes []string
	if h.Idle {
		notes = append(notes, "no events")
	}
	if h.Kind == client.MapTap {
		notes = append(notes, "tap")
	}
	with := func(more ...string) string { return strings.Trim(strings.Join(slices.Concat(notes, more), ", "), ", ") }
	text := operate.DualText{Terminal: with(stateNotes[h.State]), Piped: with(stateNotes[h.State])}
	if h.State != client.MapMissing {
		text.Terminal = with(troublesOf(h)...)
	}
	return text
}

func printMapHints(c *adminCall, m *client.MeshMap, byService bool) {
	hint := func(format string, args ...any) {
		c.printHint("%s", operate.Wrap(operate.Printable(fmt.Sprintf(format, args...)), 2, operate.Width(c.errs)))
	}
	unhandled, idle := 0, 0
	for i := range m.Types {
		unhandled += min(len(m.Types[i].Unhandled), 1)
	}
	for _, s := range m.Services {
		idle += s.Idle
	}
	switch {
	case byService && unhandled+idle > 0:
		hint("%s and %s: see `jetmesh map --flagged`.", quantity.Grouped(unhandled, "unhandled type"), quantity.Grouped(idle, "idle handler"))
	case !byService && len(m.Types) == 0:
		hint("No type matches.")
	}
	if byService && c.terminal() && slices.ContainsFunc(m.Types, arrivesAtStopped) {
		hint("IN/MIN counts the events that arrive, also where no process handles them: see `jetmesh subs ls`.")
	}
	if !m.Complete {
		hint("The map is incomplete. Types and rates of these outboxes are missing, so their handlers can look idle:")
	}
	for _, o := range m.Outboxes {
		if !o.Answered {
			hint("  %s: %s", o.Name, cmp.Or(o.Detail, string(o.Reason)))
		}
	}
}

func arrivesAtStopped(t client.MapType) bool {
	return slices.ContainsFunc(t.Handlers, func(h client.MapHandler) bool { return h.State == client.MapStopped && h.PerMinute > 0 })
}

// fewServices shortens a list of services on a terminal.
func fewServices(names []string) operate.DualText {
	text := operate.DualText{Terminal: strings.Join(names, ", "), Piped: strings.Join(names, ",")}
	if len(names) > 1 && len(text.Terminal) > 22 {
		text.Terminal = quantity.Grouped(len(names), "service")
	}
	return text
}

func mapRate(perMinute float64) string {
	switch {
	case perMinute == 0:
		return ""
	case perMinute < 10:
		return fmt.Sprintf("%.1f", perMinute)
	}
	return fmt.Sprintf("%.0f", perMinute)
}

func unlessZero(n int) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprint(n)
}
