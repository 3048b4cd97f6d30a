//go:build full

package platform_test

import (
	"strings"
	"testing"
	"time"

	"jetmesh/examples/platform/blog"
	"jetmesh/examples/platform/bridge"
	"jetmesh/examples/platform/forum"
	"jetmesh/saga/command"
)

func hearCommunity(a *app) {
	a.Blog.OnArticle = append(a.Blog.OnArticle, hear[blog.ArticleStatusChanged](a))
	a.Forum.OnReport = append(a.Forum.OnReport, hear[forum.ReportStatusChanged](a))
}

func (a *app) article() (id string) {
	a.t.Helper()
	id, err := a.Blog.Write(a.t.Context(), "tea", "On tea", "ada", "Ada")
	a.must(err)
	return id
}

func (a *app) report() (id string) {
	a.t.Helper()
	id, err := a.Forum.Report(a.t.Context(), "ada", "comment", "42")
	a.must(err)
	return id
}

func TestEachChangeOfAnArticleIsTold(t *testing.T) {
	t.Parallel()
	a := start(t, hearCommunity)
	id := a.article()
	noon := time.Date(2026, 6, 3, 14, 0, 0, 0, time.FixedZone("", 2*3600)) // "+02:00" does not fit a key
	later := noon.Add(time.Hour)
	for _, c := range []blog.StatusChange{
		{Status: blog.Published, PublishedAt: &noon},
		{Status: blog.Published, PublishedAt: &noon}, // unchanged
		{Status: blog.Published},                     // unchanged
		{Status: blog.Unpublished},
		{Status: blog.Unpublished},                   // unchanged
		{Status: blog.Published, PublishedAt: &noon}, // for the second time
		{Status: blog.Published, PublishedAt: &later},
		{Status: blog.Unpublished},
	} {
		c.ArticleID = id
		a.must(a.Blog.SetStatus(t.Context(), c))
	}
	a.same("keys", a.keys("blog-article-status"), `blog-article:status:B-1:draft:published:none:1780488000000:v2
blog-article:status:B-1:published:unpublished:1780488000000:none:v3
blog-article:status:B-1:unpublished:published:none:1780488000000:v4
blog-article:status:B-1:published:published:1780488000000:1780491600000:v5
blog-article:status:B-1:published:unpublished:1780491600000:none:v6`)
	a.same("event", text(a.settled("blog-article-status")[0]), `blog-article-status blog.article.status-changed blog-article B-1
blog-article:status:B-1:draft:published:none:1780488000000:v2
{"module":"blog","occurredAt":T,"sourceId":"B-1","sourceType":"blog.article.status"}
{"articleId":"B-1","slug":"tea","title":"On tea","authorId":"ada","authorName":"Ada","previousStatus":"draft","currentStatus":"published",`+
		`"previousPublishedAt":null,"currentPublishedAt":T,"version":2,"occurredAt":T}`)
	if n := len(a.hearings()); n != 5 {
		t.Errorf("listeners were told %d times", n)
	}
}

func TestEachDecisionAboutAReportIsTold(t *testing.T) {
	t.Parallel()
	a := start(t, hearCommunity)
	id := a.report()
	for _, status := range []string{forum.Rejected, forum.Rejected, forum.Pending, forum.Rejected} {
		a.must(a.Forum.Decide(t.Context(), forum.Decision{ReportID: id, Status: status, OperatorID: "bob"}))
	}
	a.same("keys", a.keys("forum-report-status"), `forum-report:status:FR-1:pending:rejected:bob:v2
forum-report:status:FR-1:rejected:pending:bob:v3
forum-report:status:FR-1:pending:rejected:bob:v4`)
	a.same("event", text(a.settled("forum-report-status")[0]), `forum-report-status forum.report.status-changed forum-report FR-1
forum-report:status:FR-1:pending:rejected:bob:v2
{"module":"forum","occurredAt":T,"sourceId":"FR-1","sourceType":"forum.report.status"}
{"reportId":"FR-1","reporter":"ada","targetType":"comment","targetId":"42","previousStatus":"pending","currentStatus":"rejected",`+
		`"operatorUserId":"bob","version":2,"occurredAt":T}`)
	if n := len(a.hearings()); n != 3 {
		t.Errorf("listeners were told %d times", n)
	}
	// Without a producer the forum works all the same.
	quiet := forum.Service{DB: a.Pool}
	a.must(quiet.Decide(t.Context(), forum.Decision{ReportID: id, Status: forum.Accepted, OperatorID: "bob"}))
	if n := a.number(`select count(*) from forum.report where status = 'accepted'`) + a.number(`select count(*) from mesh.outbox`); n != 1+3 {
		t.Errorf("%d reports and events", n)
	}
}

// The payload of a status event is one of the command that brings the status back.
func TestStatusEventIsReplayedAsACommand(t *testing.T) {
	t.Parallel()
	a := start(t)
	article, report := a.article(), a.report()
	publish := func(status string) error {
		return a.Blog.SetStatus(t.Context(), blog.StatusChange{ArticleID: article, Status: status})
	}
	decide := func(status string) error {
		return a.Forum.Decide(t.Context(), forum.Decision{ReportID: report, Status: status, OperatorID: "bob"})
	}
	for _, c := range []struct {
		consumer, typ, events, table string
		change                       func(string) error
		first, second                string
	}{
		{"blog", "blog.article.update-status", "blog-article-status", "blog.article", publish, blog.Published, blog.Unpublished},
		{"forum", "forum.report.update-status", "forum-report-status", "forum.report", decide, forum.Rejected, forum.Accepted},
	} {
		a.must(c.change(c.first))
		payload := string(a.settled(c.events)[0].Payload)
		replay := func(when, status, failure string, events int) {
			t.Helper()
			if got := a.run(c.consumer, c.typ, "none", payload); got.Status != status || !strings.Contains(got.ErrorMessage, failure) || got.RetryCount > 1 {
				t.Errorf("%s, %s: %s after %d retries, %s", c.typ, when, got.Status, got.RetryCount, got.ErrorMessage)
			}
			if n := len(a.settled(c.events)); n != events {
				t.Errorf("%s, %s: %d events, want %d", c.typ, when, n, events)
			}
		}
		replay("nothing has changed", command.StatusSucceeded, "", 1)
		a.must(c.change(c.second))
		replay("there is a newer status", command.StatusFailed, bridge.ErrStale.Error(), 2)
		// A backup was restored that does not know the change.
		reset := "update " + c.table + " set version = 1, status = '" + map[string]string{"blog": "draft", "forum": "pending"}[c.consumer] + "'"
		if c.consumer == "blog" {
			reset += ", published_at = null"
		}
		_, err := a.Pool.Exec(t.Context(), reset)
		a.must(err)
		replay("the change was lost", command.StatusSucceeded, "", 2) // and its event is the one that exists
		if n := a.number(`select count(*) from `+c.table+` where status = $1 and version = 2`, c.first); n != 1 {
			t.Errorf("%s: the status did not come back", c.typ)
		}
	}
	if n := a.number(`select count(*) from forum.report where operator_id = 'bob'`); n != 1 {
		t.Error("the operator did not come back")
	}
}
