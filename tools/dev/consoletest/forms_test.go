//go:build full

package consoletest

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp/kb"

	"jetmesh/admin/notify"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

const controlOf = `[...document.querySelectorAll('dialog[open] label')].find((l) => l.textContent === %s)?.control`

// fill sets the control of a dialog that has this label.
func (b *tab) fill(label, value string) {
	b.t.Helper()
	b.await("the field "+label, func() bool {
		return eval[bool](b, `((control) => !!control && (control.value = %s,
			['input', 'change'].every((type) => control.dispatchEvent(new Event(type, { bubbles: true })))))(`+controlOf+`)`, value, label)
	})
}

func (s *server) endpoint(t *testing.T) endpoints.Endpoint {
	t.Helper()
	e, err := s.admin.Service.Endpoints.Create(t.Context(), endpoints.Endpoint{
		Name: "acme", Settings: webhook.Endpoint{URL: s.base, Secrets: []webhook.Secret{{Value: "the old secret"}}},
	}, "test")
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func TestEscapeAndBackAskBeforeTheyDiscardAnEdit(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	rejecting(env)
	id := env.AwaitStatus(env.Write(withPayload("", `{"iban":"typo"}`))[0].Row.ID, outbox.StatusFailed).ID
	b := newTab(t, serve(t, env).base, desk)
	b.open("/events/" + id)
	b.press("Edit and replay…")
	b.overtype("typo", "fixed")
	for _, leave := range []func(){
		func() { b.keys(kb.Escape + kb.Escape + kb.Escape) }, // a browser ignores the refusal of a repeated Escape
		func() { eval[bool](b, `(history.back(), true)`) },
	} {
		leave()
		b.sees("Discard your changes?")
		b.press("Keep editing")
		if got := eval[string](b, `document.getElementById('w-payload').value`); got != `{"iban":"fixed"}` {
			t.Fatalf("the payload is %s", got)
		}
	}
	b.keys(kb.Escape)
	b.press("Discard")
	b.gone("Discard")

	b.press("Edit and replay…")
	b.sees("Replay edited event")
	b.keys(kb.Escape) // nothing is edited
	b.await("the dialog to close", func() bool { return !b.dialogIsOpen() })
}

func TestFormsCanBeSavedAfterAConflict(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	registry, id := s.admin.Service.Endpoints, s.endpoint(t).ID
	stored := func() endpoints.Endpoint {
		e, err := registry.Get(t.Context(), id)
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
	meanwhile := func(name string, rate float64) {
		e := stored()
		e.Name = name
		e.Settings.Rate = rate
		if _, err := registry.Update(t.Context(), e, "bob"); err != nil {
			t.Fatal(err)
		}
	}
	b := newTab(t, s.base, desk)
	b.open("/webhooks/" + id)
	b.press("Edit…")
	b.fill("Name", "ours")
	meanwhile("theirs", 7)
	b.press("Save changes")
	b.sees("Was changed to “theirs” meanwhile")
	b.press("Save changes")
	b.sees("Saved ours")
	if e := stored(); e.Name != "ours" || e.Settings.Rate != 7 {
		t.Errorf("got the name %s and the rate %v, want our name and their rate", e.Name, e.Settings.Rate)
	}

	b.sees("7 per second")
	b.press("Rotate secret…")
	b.fill("Secret", "the secret that was copied")
	meanwhile("ours", 8)
	b.press("Rotate secret")
	b.sees("Nothing was saved")
	b.press("Rotate secret")
	b.sees("ours has a new secret")

	rules := notify.NewRules(s.admin.Service.Mesh)
	rule, err := rules.Create(t.Context(), notify.Rule{Name: "chat", Source: notify.SourceAll, DedupeWindow: time.Hour,
		Receivers: []notify.Receiver{{Kind: notify.KindWebhook, Format: notify.FormatSlack, Target: s.base + "/chat"}}}, "test")
	if err != nil {
		t.Fatal(err)
	}
	b.open("/notifications/" + rule.ID)
	b.press("Edit…")
	b.fill("Name", "night")
	rule.DedupeWindow = 4 * time.Hour
	if _, err := rules.Update(t.Context(), rule, "bob"); err != nil {
		t.Fatal(err)
	}
	b.press("Save changes")
	b.sees("Nothing was saved")
	b.press("Save changes")
	b.sees("Saved night")
	b.sees("at least 4 h apart")
}

func TestFormsSayAnErrorOnceAndInWords(t *testing.T) {
	t.Parallel()
	b := newTab(t, serveTopics(t).base, desk)
	once := func(text string) {
		t.Helper()
		b.sees(text)
		if n := strings.Count(b.text(), text); n != 1 {
			t.Errorf("%q is said %d times", text, n)
		}
	}
	b.open("/topics/order.viewed")
	b.press("Subscribe…")
	b.fill("Subscriber", "our team")
	b.fill("Start", "now")
	b.confirm("Subscribe")
	once("may have only letters, digits, - and _")

	b.open("/webhooks")
	b.press("New endpoint")
	b.fill("URL", b.base)
	b.fill("Timeout (seconds)", "soon")
	b.confirm("Create endpoint")
	once("Must not be empty")
	once("Must be a whole number")
}

func TestEndpointFormWarnsOfATopicAmongWrittenTypes(t *testing.T) {
	t.Parallel()
	b := newTab(t, serveTopics(t).base, desk)
	b.open("/topics")
	b.sees("order.viewed")
	b.open("/webhooks")
	b.press("New endpoint")
	b.fill("Name", "acme")
	b.fill("URL", b.base)
	b.fill("Topics", "invoice.sent")
	b.sees("Not published so far: invoice.sent")
	b.fill("Events", "written")
	b.fill("Event types", "order.placed")
	b.confirm("Create endpoint")
	b.sees("gets no published events of order.placed")
}

func TestLocalTimeAppliesToASecretsExpiryAndToTheServersSentences(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	rejecting(env)
	s := serve(t, env)
	e := s.endpoint(t)
	e, err := s.admin.Service.Endpoints.Rotate(t.Context(), e.ID, "the new secret", 48*time.Hour, e.Revision, "test")
	if err != nil {
		t.Fatal(err)
	}
	b := newTab(t, s.base, desk)
	call(b, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "Asia/Tokyo"})
	b.open("/webhooks/" + e.ID + "?tz=local")
	b.sees("the old secret expires at")
	ends := eval[time.Time](b, `[...document.querySelectorAll('dd')].find((e) => e.innerText.includes('expires at')).querySelector('time').dateTime`)
	b.sees("expires at " + ends.UTC().Add(9*time.Hour).Format(time.DateTime) + " local time")

	b.await("the pause", func() bool {
		return eval[bool](b, `fetch('/api/v1/admin/outbox/subscriptions/mail/pause', { method: 'POST', headers: { 'Content-Type': 'application/json' },
			body: JSON.stringify({ until: %s }) }).then((r) => r.ok)`, time.Now().Add(time.Hour))
	})
	b.open("/doctor?tz=local")
	until := regexp.MustCompile(`paused until [\d-]+ [\d:]+ local time`)
	b.await("the pause's end in local time", func() bool { return until.MatchString(eval[string](b, `document.body.textContent`)) })
}

func TestRescheduleAsksAboutAPastTimeAndIsAuditedWithBothTimes(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	e := receipt(1, 0)
	e.NotBefore = time.Date(2198, 1, 2, 3, 4, 5, 0, time.UTC)
	id := env.Write(e)[0].Row.ID
	b := newTab(t, serve(t, env).base, desk)
	b.open("/scheduled/" + id)
	b.press("Reschedule…")
	b.fill("Due (UTC)", "2020-01-02T03:04:05")
	b.sees("This time has passed")
	if eval[bool](b, `document.querySelector('dialog form').checkValidity()`) {
		t.Error("the form can be sent without an answer")
	}
	b.press("This time has passed")
	b.confirm("Reschedule")
	b.sees("Rescheduled")
	b.open("/audit")
	b.sees("from 2198-01-02 03:04:05 UTC to 2020-01-02 03:04:05 UTC")
}
