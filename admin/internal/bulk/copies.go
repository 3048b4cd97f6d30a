package bulk

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/operator/published"
	"jetmesh/mesh"
)

// copyPatience is how long a caller is told to wait for a relay that makes no progress.
const copyPatience = 30 * time.Second

// A copyCursor carries a caller's wait for copies from one request to the next. Its times are the database's, in Unix
// microseconds.
type copyCursor struct {
	began      int64 // later events do not count, or a busy topic would prolong the wait for ever
	progress   int64 // the sum of [published.Gap].Progress
	progressAt int64
}

func (c copyCursor) String() string {
	return fmt.Sprintf("%x-%x-%x", c.began, c.progress, c.progressAt)
}

func parseCopyCursor(text string) (c copyCursor, err error) {
	if text == "" {
		return c, nil
	}
	_, err = fmt.Sscanf(text, "%x-%x-%x", &c.began, &c.progress, &c.progressAt)
	if err != nil || c.began <= 0 || time.UnixMicro(c.began).Year() > 9999 {
		return c, &mesh.FieldError{Field: "copyCursor", Reason: "is not from an answer to requestCopies: begin without one"}
	}
	return c, nil
}

// requestCopies asks the relay for the copies that a filter lacks. Only the relay may make copies, since their order and
// the subscriber's place in the log depend on that. The answer has a cursor while some are coming, and then a warning if
// others will not come.
func (s *Handlers) requestCopies(ctx context.Context, b *Batch[client.EventFilter]) (answer client.BatchPreview, err error) {
	answer.Refused = []client.Refusal{}
	if !b.DryRun || !selectsWaiting(b.Filter) {
		return answer, &mesh.FieldError{Field: "requestCopies", Reason: "needs dryRun, and a filter with the state waiting"}
	}
	cursor, err := parseCopyCursor(b.CopyCursor)
	if err != nil {
		return answer, err
	}
	q, err := s.eventQuery(ctx, b.Filter)
	if err != nil {
		return answer, err
	}
	if began := time.UnixMicro(cursor.began); cursor.began > 0 && (q.WrittenTo.IsZero() || began.Before(q.WrittenTo)) {
		q.WrittenTo = began
	}
	all, err := s.readSubscribers(ctx)
	if err != nil {
		return answer, err
	}
	registered := snapshot.ActiveTopics(all)
	gaps, err := s.log().FindGaps(ctx, q, registered)
	if err != nil || len(gaps.List) == 0 {
		return answer, err
	}
	coming, obstacle, err := s.askRelay(ctx, gaps, all)
	if err != nil {
		return answer, err
	}
	uncopied, err := s.log().CountUncopied(ctx, q, registered)
	if err != nil {
		return answer, err
	}
	var leftOut string
	answer.WithoutCopy, leftOut = describeUncopied(uncopied)
	if len(coming) > 0 {
		if cursor.advance(coming, gaps.At) {
			answer.CopyCursor = cursor.String()
			return answer, nil
		}
		obstacle = fmt.Sprintf("The relay has made no progress for %s: `jetmesh doctor` tells why.", copyPatience)
	}
	if leftOut != "" {
		answer.Warning = leftOut + " " + obstacle + " Keep the subscriber paused, and then repeat this."
	}
	return answer, nil
}

// advance notes the relay's progress, and reports whether to wait on.
func (c *copyCursor) advance(gaps []published.Gap, now time.Time) bool {
	var progress int64
	for _, gap := range gaps {
		progress += gap.Progress
	}
	if c.began == 0 || progress != c.progress {
		c.progress, c.progressAt = progress, now.UnixMicro()
	}
	if c.began == 0 {
		c.began = now.UnixMicro()
	}
	return now.Sub(time.UnixMicro(c.progressAt)) < copyPatience
}

// askRelay requests the copies that the relay can make, and returns their gaps. obstacle explains one of the others.
func (s *Handlers) askRelay(ctx context.Context, gaps published.Gaps, all []subscribers.Subscriber) (coming []published.Gap, obstacle string, err error) {
	if gaps.RelayEpoch == 0 {
		return nil, "No relay is active to copy them: start one.", nil
	}
	own, err := s.Outbox.ReadOrLast(ctx)
	if err != nil {
		return nil, "", err
	}
	store := subscribers.Open(s.Mesh.JetStream(), s.Mesh.Names)
	reports, err := store.Reports(ctx)
	if err != nil {
		return nil, "", err
	}
	var report subscribers.Report // stays empty while the active relay has written none
	for _, r := range reports {
		if r.Source == own.Current() && r.Epoch == gaps.RelayEpoch {
			report = r
		}
	}
	through := map[string]map[string]int64{}
	for _, gap := range gaps.List {
		if why := obstacleTo(gap, &report, all); why != "" {
			obstacle = why
			continue
		}
		coming = append(coming, gap)
		if through[gap.Consumer] == nil {
			through[gap.Consumer] = map[string]int64{}
		}
		through[gap.Consumer][gap.Type] = gap.Last
	}
	for _, consumer := range slices.Sorted(maps.Keys(through)) {
		if err := store.RequestCopies(ctx, consumer, own.Current(), through[consumer], s.Mesh.Now()); err != nil {
			return nil, "", err
		}
	}
	return coming, obstacle, nil
}

// obstacleTo returns why the active relay will not close a gap, or "".
func obstacleTo(gap published.Gap, report *subscribers.Report, all []subscribers.Subscriber) string {
	stopped := report.Consumers[gap.Consumer].Stopped
	switch {
	case slices.ContainsFunc(all, func(s subscribers.Subscriber) bool { return s.Consumer == gap.Consumer && s.AwaitsEmptying() }):
		return gap.Consumer + " gets no copies while its rebuild waits for the read model to be emptied."
	case stopped == subscribers.StoppedExhausted:
		return gap.Consumer + " has too many failed and held events to get more copies: replay or skip those."
	}
	return ""
}
