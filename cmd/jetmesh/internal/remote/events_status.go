package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/pflag"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/text/quantity"
)

// A statusFilter is the value of --status, in the parameters of the API. An event must match all of them.
type statusFilter struct {
	statuses, states []string
	exhausted        *bool
}

// statusOfWord has the words of --status that stand for another word.
var statusOfWord = map[string]string{"in-flight": "dispatching", "in flight": "dispatching", "handled": "dispatched", "failing": "failed",
	eventstate.Postponed: eventstate.Retrying} // the filter planned narrows it

// waitsBehind has the words that pipes and JSON print for waiting events, with what those wait for.
var waitsBehind = map[string]string{"blocked": "a retrying event", "held": "an exhausted event"}

// checkStatus refuses a word of --status that is no state and no status. states are those that the command takes.
func checkStatus(flag string, states []string) error {
	words := splitCommas(flag)
	for _, word := range words {
		known := slices.Contains(eventstate.All, word) || statusOfWord[word] != "" || slices.Contains([]string{"pending", "dispatching", "dispatched", "failed"}, word)
		switch {
		case waitsBehind[word] != "":
			return fmt.Errorf("--status has no %q: such events are waiting for %s. Use --status waiting, whose list says why each waits", word, waitsBehind[word])
		case !known:
			return fmt.Errorf("--status must be %s, not %q", joinWithOr(states), settings.Shorten(word))
		case word == eventstate.Postponed && len(words) > 1:
			return errors.New("--status cannot combine postponed with other states: use retrying, which includes postponed events")
		}
	}
	return nil
}

// statusWords splits the value of --status, and replaces the words in statusOfWord.
func statusWords(flag string) []string {
	words := splitCommas(flag)
	for i, word := range words {
		if status, ok := statusOfWord[word]; ok {
			words[i] = status
		}
	}
	return distinct(words)
}

// filterByStatus selects the words by the API's statuses. ok is false if those cannot select the words.
func filterByStatus(words []string) (f statusFilter, ok bool) {
	retrying, exhausted := slices.Contains(words, eventstate.Retrying), slices.Contains(words, eventstate.Exhausted)
	if retrying != exhausted {
		if len(words) > 1 {
			return f, false
		}
		f.exhausted = &exhausted
	}
	for _, word := range words {
		switch word {
		case eventstate.Scheduled, eventstate.Waiting, eventstate.Running:
			return f, false
		case eventstate.Retrying, eventstate.Exhausted:
			word = "failed"
		}
		f.statuses = append(f.statuses, word)
	}
	f.statuses = distinct(f.statuses)
	return f, true
}

// filterByState selects the words by their states. A status of the API then stands for its events that are not running.
func filterByState(words []string) (f statusFilter, err error) {
	for _, word := range words {
		switch word {
		case "pending", "dispatching", "dispatched":
			f.states = append(f.states, stateWord(word, false))
		case "failed":
			f.states = append(f.states, eventstate.Retrying, eventstate.Exhausted)
		default:
			if err := checkStatus(word, eventstate.All); err != nil {
				return f, err
			}
			f.states = append(f.states, word)
		}
	}
	f.states = distinct(f.states)
	leftOut := waitingLeftOut(words)
	if leftOut == "" {
		return f, nil
	}
	for _, state := range f.states {
		if state == eventstate.Scheduled || state == eventstate.Running { // a filter by status would narrow these too
			return f, fmt.Errorf("--status cannot combine %s with only one of pending and dispatching: use waiting, which means both", state)
		}
		f.statuses = append(f.statuses, eventstate.Statuses(state)...)
	}
	f.statuses = slices.DeleteFunc(distinct(f.statuses), func(status string) bool { return status == leftOut })
	return f, nil
}

// waitingLeftOut returns the other status of waiting events if the words select only one of the two, and otherwise "".
func waitingLeftOut(words []string) string {
	pending, dispatching := slices.Contains(words, "pending"), slices.Contains(words, "dispatching")
	switch {
	case pending == dispatching, slices.Contains(words, eventstate.Waiting):
		return ""
	case pending:
		return "dispatching"
	}
	return "pending"
}

// resolve translates --status and --subscriber for the admin server. Call it before the filter is used.
func (f *eventFilter) resolve(c *adminCall) error {
	if err := f.resolveStatus(); err != nil {
		return err
	}
	f.consumer = strings.Join(c.consumersOf(splitCommas(f.consumer)), ",")
	return nil
}

// consumersOf replaces the name of a subscription, such as a tap, with its consumers. It keeps a name that has events
// or an owner, or that might have.
func (c *adminCall) consumersOf(names []string) (consumers []string) {
	subscriptions := sync.OnceValue(c.subscriptions)
	for _, name := range names {
		page, err := inAllOutboxes(c, func(ctx context.Context) (client.EventPage, error) {
			return c.ListEvents(ctx, client.ListEventsParams{Consumer: []string{name}, Limit: 1})
		})(c.hintContext())
		refused, _ := errors.AsType[*client.Error](err)
		unused := err == nil && len(page.Items) == 0 || refused != nil && refused.Status == http.StatusForbidden // a team's token names consumers
		own := []string{name}
		if unused && ownerOf(subscriptions(), name) == nil {
			if i := slices.IndexFunc(subscriptions(), func(sub client.Subscription) bool { return sub.Name == name && len(sub.Consumers) > 0 }); i >= 0 {
				own = subscriptions()[i].Consumers
				c.printHint("The events of %s are those of %s.", operate.Printable(name), strings.Join(own, ", "))
			}
		}
		consumers = append(consumers, own...)
	}
	return distinct(consumers)
}

func (f *eventFilter) resolveStatus() (err error) {
	if err := checkStatus(f.status, f.states); err != nil {
		return settings.NewUsageError(err)
	}
	if f.status == eventstate.Postponed && f.postponedFlag.Changed && !f.postponed {
		return settings.NewUsageError(errors.New("--status postponed contradicts --postponed=false"))
	}
	words := statusWords(f.status)
	var ok bool
	f.byStatus, ok = filterByStatus(words)
	if ok {
		return nil
	}
	if f.byStatus, err = filterByState(words); err != nil {
		return settings.NewUsageError(err)
	}
	return nil
}

// hintContext is for a request that serves only a hint. It covers the same outboxes as the command.
func (c *adminCall) hintContext() context.Context {
	ctx := withoutLink(c.ctx)
	if all, _ := c.cmd.Flags().GetBool("all-outboxes"); all {
		ctx = client.WithOutbox(ctx, client.AllOutboxes)
	}
	return ctx
}

// count counts the events that have a status and match the other filters. The counts are 0 if the server cannot tell.
func (f *eventFilter) count(c *adminCall, statuses ...client.EventStatus) client.EventCounts {
	if c.json { // no hint is printed
		return client.EventCounts{}
	}
	q := f.query()
	counts, _ := c.CountEvents(c.hintContext(), client.CountEventsParams{Status: statuses, Tenant: q.Tenant, Consumer: q.Consumer, EventType: q.EventType, AggregateType: q.AggregateType,
		AggregateId: q.AggregateId, IdempotencyKey: q.IdempotencyKey, TraceId: q.TraceId, CreatedFrom: q.CreatedFrom, CreatedTo: q.CreatedTo,
		WrittenFrom: q.WrittenFrom, WrittenTo: q.WrittenTo,
		ErrorCode: q.ErrorCode, Fingerprint: q.Fingerprint, Variant: q.Variant, ErrorText: q.ErrorText, Exhausted: q.Exhausted, Planned: q.Planned, FailedFrom: q.FailedFrom})
	return counts
}

// hintAtWaiting tells of the waiting events that pending or dispatching has left out.
func (f *eventFilter) hintAtWaiting(c *adminCall) {
	words := statusWords(f.status)
	leftOut := waitingLeftOut(words)
	if leftOut == "" {
		return
	}
	wider := splitCommas(f.status)
	for i, word := range wider {
		if stateWord(cmp.Or(statusOfWord[word], word), false) == eventstate.Waiting {
			wider[i] = eventstate.Waiting
		}
	}
	c.suggestStatus("--status "+f.status+" leaves out", f.count(c, client.EventStatus(leftOut)), distinct(wider))
}

// hintAtUnskipped is hintAtWaiting for a skip, which takes only failing events by default.
func (f *eventFilter) hintAtUnskipped(c *adminCall) {
	if f.status != "" {
		f.hintAtWaiting(c)
		return
	}
	c.suggestStatus("Without --status, this leaves out", f.count(c, "pending", "dispatching"), []string{eventstate.Waiting})
}

// selectsWaiting reports whether the request has the state waiting. The API's statuses do not count.
func (f *eventFilter) selectsWaiting() bool {
	return slices.Contains(f.byStatus.states, eventstate.Waiting) && f.isPostponed() == nil
}

// hintAtUncopied tells of the published events that wait, but that no list of events has.
func (f *eventFilter) hintAtUncopied(c *adminCall) {
	if !f.selectsWaiting() {
		return
	}
	if counts := f.count(c, "pending"); counts.WithoutCopy > 0 {
		see := ": see jetmesh published ls"
		if c.isOfTeam() {
			see = ""
		}
		c.printHint("%s%s.", withoutCopyText(&counts), see)
	}
}

func (c *adminCall) suggestStatus(lead string, leftOut client.EventCounts, words []string) {
	if n := leftOut.Waiting; n > 0 {
		c.printHint("%s %s. To select all that wait:\n    %s", operate.Printable(lead), quantity.Grouped(n, "waiting event"),
			operate.Printable(c.commandWithStatus(strings.Join(words, ","))))
	}
}

// commandWithStatus returns the command line with another --status. It has no token, and a bulk action asks again.
func (c *adminCall) commandWithStatus(status string) string {
	line := c.cmd.CommandPath() + " --status " + status
	c.cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Changed || slices.Contains([]string{"status", "token", "yes", "idempotency-key", "cursor"}, f.Name) {
			return
		}
		values := []string{f.Value.String()}
		switch v := f.Value.(type) {
		case pflag.SliceValue:
			values = v.GetSlice()
		case *repeatedFlag:
			values = v.all
		}
		for _, value := range values {
			switch f.NoOptDefVal {
			case "":
				line += " --" + f.Name + " " + shellWord(value)
			case value:
				line += " --" + f.Name
			default:
				line += " --" + f.Name + "=" + shellWord(value)
			}
		}
	})
	return line
}

var plainWord = regexp.MustCompile(`^[\w./:,@+-]+$`)

func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
