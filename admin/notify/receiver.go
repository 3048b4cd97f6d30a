package notify

import (
	"cmp"
	"fmt"
	"net/mail"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"jetmesh/mesh"
	"jetmesh/webhook"
)

// Kinds of a [Receiver].
const (
	KindSubject = "subject" // sends to mesh.notifications.<target> in MESH_NOTIFICATIONS; the target defaults to the source
	KindWebhook = "webhook" // posts to the URL in target
	KindEmail   = "email"   // sends mail to the address in target
)

// Formats of a webhook. Chats and pagers are formats, not kinds.
const (
	FormatJSON      = "json"      // a [Notification] for each failure
	FormatAlert     = "alert"     // an [Alert] as JSON
	FormatText      = "text"      // {"text": …}, which most chats accept
	FormatSlack     = "slack"     // for a Slack incoming webhook
	FormatTeams     = "teams"     // for the webhook of a Teams workflow
	FormatPagerDuty = "pagerduty" // Events API v2; the target defaults to PagerDuty's US region
)

// A Receiver is a destination for messages. [Receiver.Shown] hides its secrets.
type Receiver struct {
	Kind   string `json:"kind"`
	Target string `json:"target,omitempty"`
	Format string `json:"format,omitempty"` // only for webhooks; default json
	// Secret signs webhooks in the formats json and alert, see [webhook.Verify]. For PagerDuty it is the integration
	// key.
	Secret string `json:"secret,omitempty"`
}

const (
	maxTargetBytes = 1024
	pagerDutyURL   = "https://events.pagerduty.com/v2/enqueue"
	mask           = "…"
)

var integrationKey = regexp.MustCompile(`^[A-Za-z0-9]{32}$`)

// forPeople reports whether the receiver is an email address or a chat. Those get one alert for a group of failures,
// while programs get a message for each failure.
func (to Receiver) forPeople() bool {
	return to.Kind == KindEmail || to.Kind == KindWebhook && cmp.Or(to.Format, FormatJSON) != FormatJSON
}

// id identifies the receiver, and stays the same when its signing secret is replaced. For PagerDuty it includes the
// key, because all PagerDuty services share one URL.
func (to Receiver) id() string {
	if to.Format != FormatPagerDuty {
		to.Secret = ""
	}
	return digest(to.Kind, to.Target, to.Format, to.Secret)
}

func (to *Receiver) normalize() (field, reason string) {
	switch {
	case len(to.Target) > maxTargetBytes:
		return "target", fmt.Sprintf("must be at most %d bytes", maxTargetBytes)
	case to.Kind == KindWebhook:
		return to.normalizeWebhook()
	case to.Format != "":
		return "format", "is only for webhooks"
	case to.Secret != "":
		return "secret", "is only for webhooks"
	case to.Kind == KindSubject:
		if to.Target != "" && !typeName.MatchString(to.Target) {
			return "target", "must be empty, or words of A-Z a-z 0-9 _ - joined by dots: the subject behind notifications."
		}
	case to.Kind == KindEmail:
		a, err := mail.ParseAddress(to.Target)
		if err != nil || a.Address != to.Target || strings.ContainsAny(to.Target, " \"\r\n") {
			return "target", "must be one e-mail address, like ops@example.com"
		}
	default:
		return "kind", "must be subject, webhook or email"
	}
	return "", ""
}

// normalizeWebhook fills in a webhook's defaults and validates it. Its errors never quote a value, which may be secret.
func (to *Receiver) normalizeWebhook() (field, reason string) {
	to.Format = cmp.Or(to.Format, FormatJSON)
	if to.Format == FormatPagerDuty {
		to.Target = cmp.Or(to.Target, pagerDutyURL)
	}
	if strings.Contains(to.Target, mask) {
		return "target", "is partly masked, and matches no existing receiver: give the whole URL"
	}
	u, err := url.Parse(to.Target)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil || u.Fragment != "" {
		return "target", "must be an http or https URL, without a user or a fragment"
	}
	if to.Secret == mask {
		return "secret", "must be given again when the URL or the format changes"
	}
	switch to.Format {
	case FormatJSON, FormatAlert:
		if _, err := webhook.Sign(to.Secret, webhook.Message{}); to.Secret != "" && (err != nil || len(to.Secret) < 8 || len(to.Secret) > 256) {
			return "secret", "must be 8 to 256 bytes; after whsec_ it must be base64"
		}
	case FormatPagerDuty:
		if !integrationKey.MatchString(to.Secret) {
			return "secret", "must be the integration key of an Events API v2 integration: 32 letters and digits"
		}
	case FormatText, FormatSlack, FormatTeams:
		if to.Secret != "" {
			return "secret", "is not used by chats: leave it out"
		}
	default:
		return "format", "must be json, alert, text, slack, teams or pagerduty"
	}
	return "", ""
}

// Shown returns the receiver in a form that is safe to display. The secret is masked, and a webhook's URL keeps only
// its scheme and host, because chat services put their secret into the path.
func (to Receiver) Shown() Receiver {
	if u, err := url.Parse(to.Target); to.Kind == KindWebhook {
		to.Target = mask
		if err == nil {
			to.Target = u.Scheme + "://" + u.Host + "/" + mask
		}
	}
	if to.Secret != "" {
		to.Secret = mask
	}
	return to
}

// restoreMasked restores the stored target and secret of receivers that a client sent back in masked form. A client
// may omit the secret instead. Receivers that look alike are matched by their order, so all or none of them
// must come back masked.
func (r *Rule) restoreMasked(old []Receiver) error {
	old = slices.Clone(old)
	for _, sameFormat := range []bool{true, false} {
		fits := func(given, stored Receiver) bool {
			return given.Kind == KindWebhook && stored.Kind == KindWebhook && given.Target == stored.Shown().Target &&
				(!sameFormat || stored.Format == cmp.Or(given.Format, FormatJSON))
		}
		restored := map[int]Receiver{} // by index, as they were given
		for i, given := range r.Receivers {
			j := slices.IndexFunc(old, func(stored Receiver) bool { return fits(given, stored) })
			if j < 0 {
				continue
			}
			r.Receivers[i].Target = old[j].Target
			if sameFormat && (given.Secret == "" || given.Secret == mask) {
				r.Receivers[i].Secret = old[j].Secret
			}
			restored[i] = given
			old = slices.Delete(old, j, j+1)
		}
		for i := range r.Receivers {
			if slices.ContainsFunc(old, func(left Receiver) bool { return fits(restored[i], left) }) {
				return &mesh.FieldError{Field: fmt.Sprintf("receivers.%d.target", i), Reason: "is masked, and could mean several receivers on this host: give the whole URL"}
			}
		}
	}
	return nil
}
