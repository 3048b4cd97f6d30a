package notify

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/engine"
)

// play surveys each minute of five hours. The script says from which minute on what is found.
func play(script map[int][]problem) (alerts []string) {
	d, began := incidents{Open: map[string]*incident{}}, time.Now()
	var found surveyResult
	for minute := range 300 {
		if problems, changes := script[minute]; changes {
			found.problems = problems
		}
		now := began.Add(time.Duration(minute) * time.Minute)
		d.advance(&Rule{DedupeWindow: time.Hour}, Alert{Source: SourceDispatchFailed, At: now}, found)
		for _, in := range d.Open {
			if in.Alert.At.Equal(now) {
				alerts = append(alerts, fmt.Sprint(minute, " ", in.Alert.State))
			}
		}
	}
	return alerts
}

func TestWhenAnIncidentAlerts(t *testing.T) {
	t.Parallel()
	// Each count is a cause; 0 is one whose events are still retried.
	given := func(counts ...int) (list []problem) {
		for i, n := range counts {
			list = append(list, failedEventsProblem("mail", "t", strconv.Itoa(i), n, time.Now()))
		}
		return list
	}
	type script = map[int][]problem
	for name, test := range map[string]struct {
		script script
		want   string
	}{
		"retries alone":             {script{0: given(0), 90: nil}, ""},
		"less than doubled":         {script{0: given(10), 30: given(19), 200: nil}, "0 began, 201 over"},
		"doubled early":             {script{0: given(10), 5: given(20)}, "0 began, 60 waiting"},
		"doubled late":              {script{0: given(10), 100: given(20)}, "0 began, 100 worse, 160 waiting"},
		"a small new cause":         {script{0: given(5000), 250: given(5000, 1)}, "0 began, 250 worse"},
		"leftovers hide nothing":    {script{0: given(5000), 10: given(1), 250: given(30)}, "0 began, 250 worse"},
		"a replay fails again":      {script{0: given(10), 20: nil, 21: given(0), 30: given(10)}, "0 began"},
		"other events always retry": {script{0: given(10), 20: given(0)}, "0 began, 35 over"},
		"it comes back":             {script{0: given(1), 5: nil, 10: given(1)}, "0 began, 6 over, 10 began"},
	} {
		if got := strings.Join(play(test.script), ", "); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}

	var flood []problem
	for i := range 10_000 {
		flood = append(flood, failedEventsProblem(strconv.Itoa(i), "t", "", 1, time.Now()))
	}
	if got := play(script{0: flood, 1: flood[5000:], 5: nil}); len(got) != 2*(maxIncidents+1) {
		t.Errorf("10,000 failing consumers made %d alerts", len(got))
	}
}

func TestLaneKeepsAnIncidentInOrderAndObeysRetryAfter(t *testing.T) {
	t.Parallel()
	v, now, to := newView(engine.Documents{}), time.Now(), Receiver{Kind: KindEmail}
	add := func(incident string, at time.Duration) *notice {
		it := newNotice(&Rule{}, to, incident+at.String(), now.Add(at), time.Hour)
		it.Alert = &Alert{Incident: incident, At: now.Add(at)}
		it.revision = 1
		v.set(it)
		return it
	}
	began, _, other := add("a", 0), add("a", 1), add("b", 2)
	began.NextAt = now.Add(time.Minute)
	if v.next(to.id(), now) != other {
		t.Error("an alert that waits for its retry must hold back its own incident, and only that")
	}
	began.HoldUntil = now.Add(retryAfter(now.Add(time.Hour).UTC().Format(http.TimeFormat)))
	if v.next(to.id(), now.Add(30*time.Minute)) != nil || v.next(to.id(), now.Add(2*time.Hour)) != began {
		t.Error("Retry-After must hold the lane until its time")
	}
	for header, want := range map[string]time.Duration{"": 0, "-1": 0, "soon": 0, "7": 7 * time.Second, "99999999999999999999": maxRetryAfter} {
		if got := retryAfter(header); got != want {
			t.Errorf("Retry-After %q is %s", header, got)
		}
	}
}

func TestStoredNoticesWithoutAnAlertAreSentButPageNobody(t *testing.T) {
	t.Parallel()
	for format, wanted := range map[string]bool{FormatJSON: true, FormatText: true, FormatPagerDuty: false, FormatSlack: false} {
		stored := `{"state":"waiting","ruleId":"r","receiver":{"kind":"webhook","target":"u","format":"` + format + `"},"notification":{"id":"n1"}}`
		it, ok := decodeNotice("notice.1", []byte(stored), 1)
		r := &Rule{Enabled: true, Receivers: []Receiver{{Kind: KindWebhook, Target: "u", Format: format}}}
		if !ok || it.id() != "n1" || (receiverOf(r, it) != nil) != wanted {
			t.Errorf("%s: got %+v, want notice n1, and a receiver: %t", format, it, wanted)
		}
	}
}

func TestFirstFailuresLeaveRoomForGiveUps(t *testing.T) {
	t.Parallel()
	v, to := newView(engine.Documents{}), Receiver{Kind: KindSubject}
	for givenUp, want := range []int{maxWaitingPerReceiver, finalFailureReserve} {
		for v.countWaiting() <= want && !v.isFull(to.id(), givenUp == 1) {
			v.set(&notice{Receiver: &to, key: strconv.Itoa(v.countWaiting()), revision: 1})
		}
		if v.countWaiting() != want {
			t.Errorf("full at %d, want %d", v.countWaiting(), want)
		}
	}
}

func TestRuleForASubscriberCoversItsListeners(t *testing.T) {
	r := Rule{Enabled: true, Source: SourceAll, Consumer: "orders"}
	for consumer, want := range map[string]bool{"orders": true, "stats-on-orders": true, "webhook-router-on-orders": true, "stats-on-mail": false, "reorders": false} {
		if r.matches(&Notification{Consumer: consumer}) != want || r.selects(&problem{Consumers: []string{consumer}}) != want {
			t.Errorf("the rule covers %s: want %v", consumer, want)
		}
	}
}
