package notify

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/engine/taps"
	"jetmesh/internal/text/clip"
	"jetmesh/mesh"
)

// A Rule selects failures and names their receivers. An empty filter field matches everything.
type Rule struct {
	ID           string        `json:"id"` // set by [Rules.Create]
	Name         string        `json:"name"`
	Enabled      bool          `json:"enabled"`
	Source       string        `json:"source"` // one of [Sources]
	Consumer     string        `json:"consumer,omitempty"`
	Type         string        `json:"type,omitempty"`
	Receivers    []Receiver    `json:"receivers"`    // at most 10; without receivers nothing is sent
	DedupeWindow time.Duration `json:"dedupeWindow"` // minimum time between repeats of a notification or updates of an alert; default 1h, 1m to 168h
	CreatedAt    time.Time     `json:"createdAt"`
	UpdatedAt    time.Time     `json:"updatedAt"`
	UpdatedBy    string        `json:"updatedBy,omitempty"`

	Revision uint64 `json:"-"` // revision of the rule's document, for compare-and-set
}

const (
	maxReceivers        = 10
	defaultDedupeWindow = time.Hour
	minDedupeWindow     = time.Minute
	maxDedupeWindow     = 7 * 24 * time.Hour
)

var (
	consumerName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)
	typeName     = regexp.MustCompile(`^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*$`)
)

// normalize fills in defaults and reports invalid fields.
func (r *Rule) normalize() error {
	var errs []error
	wrong := func(field, format string, args ...any) {
		errs = append(errs, &mesh.FieldError{Field: field, Reason: fmt.Sprintf(format, args...)})
	}
	if r.Name == "" || len(r.Name) > 128 || clip.Text(r.Name, 128) != r.Name || strings.ContainsFunc(r.Name, func(c rune) bool { return c < ' ' || c == 0x7f }) {
		wrong("name", "must be 1 to 128 bytes of text in one line")
	}
	if all := Sources(); !slices.Contains(all, r.Source) {
		wrong("source", "must be one of %s, not %.80q", strings.Join(all, ", "), r.Source)
	}
	if r.Consumer != "" && !consumerName.MatchString(r.Consumer) {
		wrong("consumer", "must be 1 to 64 of A-Z a-z 0-9 _ -")
	}
	if r.Type != "" && (len(r.Type) > 128 || !typeName.MatchString(r.Type)) {
		wrong("type", "must be words of A-Z a-z 0-9 _ - joined by dots, at most 128 bytes")
	}
	if r.DedupeWindow == 0 {
		r.DedupeWindow = defaultDedupeWindow
	}
	if r.DedupeWindow < minDedupeWindow || r.DedupeWindow > maxDedupeWindow {
		wrong("dedupeWindow", "must be %s to %s, not %s", minDedupeWindow, maxDedupeWindow, r.DedupeWindow)
	}
	if len(r.Receivers) > maxReceivers {
		wrong("receivers", "must be at most %d, not %d", maxReceivers, len(r.Receivers))
	}
	for i := range r.Receivers[:min(len(r.Receivers), maxReceivers)] {
		to := &r.Receivers[i]
		if field, reason := to.normalize(); reason != "" {
			wrong(fmt.Sprintf("receivers.%d.%s", i, field), "%s", reason)
		} else if slices.ContainsFunc(r.Receivers[:i], func(o Receiver) bool { return o.id() == to.id() }) {
			wrong(fmt.Sprintf("receivers.%d", i), "is listed twice")
		}
	}
	return errors.Join(errs...)
}

func (r *Rule) covers(source string) bool { return r.Source == source || r.Source == SourceAll }

// watches reports whether a consumer is the rule's, or that of a tap or a webhook router on it.
func (r *Rule) watches(consumer string) bool { return taps.IsSourceOrOn(consumer, r.Consumer) }

// matches reports whether the rule is enabled and selects the notification.
func (r *Rule) matches(n *Notification) bool {
	return r.Enabled && r.covers(n.Source) && (r.Consumer == "" || r.watches(n.Consumer)) && (r.Type == "" || r.Type == n.Type)
}
