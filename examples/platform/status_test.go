//go:build full

package platform_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"jetmesh/examples/platform/bridge"
	"jetmesh/examples/platform/livecode"
	"jetmesh/examples/platform/openplatform"
	"jetmesh/examples/platform/shortlink"
	"jetmesh/saga/command"
)

// A thing has a status that commands update.
type thing struct {
	consumer, typ string
	ids           []string // names of its id, in the order that counts
	on, off       string   // two statuses
	table, id     string
	detail        func() (any, error) // all that an editor sees; nil for things that are not saved as a whole
}

// things makes one of each.
func (a *app) things() []thing {
	a.t.Helper()
	ctx, until := a.t.Context(), time.Now().Add(time.Hour).Truncate(time.Second)
	must := func(id string, err error) string {
		a.t.Helper()
		a.must(err)
		return id
	}
	content := must(a.CMS.Write(ctx, "Sale", "All tea"))
	link := must(a.ShortLink.Create(ctx, shortlink.Form{AccessPassword: "hash",
		Link: shortlink.Link{Code: "tea", TargetURL: "https://example.com/tea", UTM: map[string]string{"source": "mail"}, ExpiresAt: &until}}))
	code := must(a.LiveCode.Create(ctx, livecode.Form{AccessPassword: "hash", Code: livecode.Code{Code: "tea", TargetURL: "https://example.com/tea",
		Rules: []livecode.Rule{{Device: "phone", TargetURL: "https://example.com/app"}}, QRStyle: livecode.Style{Color: "green"}, ValidUntil: &until}}))
	pack := must(a.OpenPlatform.CreatePackage(ctx, openplatform.Package{Code: "S", Name: "Small", Quota: 1000, UnitPrice: 3, Currency: "EUR", ValidDays: 30,
		Sort: 1, Remark: "for a start", Tiers: []openplatform.Tier{{Calls: 100, UnitPrice: 2}, {Calls: 500, UnitPrice: 1}}}))
	client := must(a.OpenPlatform.CreateApp(ctx, openplatform.App{Name: "Partner", PackageID: pack, Whitelist: []string{"192.0.2.1"}, RateLimit: 5, DayQuota: 100,
		MonthQuota: 1000, Remark: "friendly"}))
	article := a.article()
	comment := must(a.Blog.Comment(ctx, article, "bob", "Nice."))
	return []thing{
		{"blog", "blog.article.update-status", []string{"articleId"}, "published", "unpublished", "blog.article", article, nil},
		{"blog", "blog.comment.update-status", []string{"commentId", "id"}, "published", "hidden", "blog.comment", comment, nil},
		{"forum", "forum.report.update-status", []string{"reportId"}, "accepted", "rejected", "forum.report", a.report(), nil},
		{"cms", "cms.content.update-status", []string{"contentId"}, "published", "unpublished", "cms.content", content,
			func() (any, error) { return a.CMS.Get(ctx, content) }},
		{"short-link", "short-link.link.update-status", []string{"shortLinkId", "linkId", "id"}, "enabled", "disabled", "shortlink.link", link,
			func() (any, error) { return a.ShortLink.Get(ctx, link) }},
		{"live-code", "live-code.live-code.update-status", []string{"liveCodeId", "codeId", "id"}, "enabled", "disabled", "livecode.code", code,
			func() (any, error) { return a.LiveCode.Get(ctx, code) }},
		{"open-platform", "open-platform.app.update-status", []string{"appId", "applicationId", "id"}, "enabled", "disabled", "openplatform.app", client,
			func() (any, error) { return a.OpenPlatform.App(ctx, client) }},
		{"open-platform", "open-platform.package.update-status", []string{"packageId", "planId", "id"}, "enabled", "disabled", "openplatform.package", pack,
			func() (any, error) { return a.OpenPlatform.Package(ctx, pack) }},
	}
}

func (a *app) status(x thing) (status string) {
	a.t.Helper()
	a.must(a.Pool.QueryRow(a.t.Context(), `select status from `+x.table+` where id = $1`, x.id).Scan(&status))
	return status
}

func TestStatusCommandsFindTheirFields(t *testing.T) {
	t.Parallel()
	a := start(t)
	for _, x := range a.things() {
		// set gives the command's payload, and wants the status, or a failure that no retry follows.
		set := func(aggregate, payload, want, failure string) {
			t.Helper()
			got := a.run(x.consumer, x.typ, aggregate, payload)
			if (got.Status == command.StatusSucceeded) != (failure == "") || !strings.Contains(got.ErrorMessage, failure) || got.RetryCount > 1 {
				t.Errorf("%s %s: %s after %d retries, %s", x.typ, payload, got.Status, got.RetryCount, got.ErrorMessage)
			}
			if now := a.status(x); now != want {
				t.Errorf("%s %s: %s, want %s", x.typ, payload, now, want)
			}
		}
		both := [2]string{x.off, x.on}
		for i, name := range x.ids {
			set("another", fmt.Sprintf(`{%q:%q,"currentStatus":%q}`, name, x.id, both[i%2]), both[i%2], "")
		}
		set(x.id, `{"status":"`+x.on+`"}`, x.on, "") // the id is the aggregate's
		set(x.id, `{"status":"`+x.off+`"}`, x.off, "")
		set(x.id, `{"status":"`+x.off+`","expectedStatus":"`+x.on+`","version":1}`, x.off, "") // it has happened already

		first := x.ids[0]
		set(x.id, `{"status":"`+x.on+`","currentStatus":"`+x.off+`"}`, x.off, "status and currentStatus differ")
		for _, other := range x.ids[1:] {
			set(x.id, fmt.Sprintf(`{%q:%q,%q:"other","status":%q}`, first, x.id, other, x.on), x.off, first+" and "+other+" differ")
		}
		set(x.id, `{"status":"archived"}`, x.off, `status is "archived"`)
		set(x.id, `{}`, x.off, `status is ""`)
		set(x.id, `[]`, x.off, "cannot unmarshal")
		set(x.id, `{"`+first+`":"0","status":"`+x.on+`"}`, x.off, "0: no rows")
		set(x.id, `{"`+first+`":true,"status":"`+x.on+`"}`, x.off, first+": json")
		set(x.id, `{"status":"`+x.on+`","version":1}`, x.off, bridge.ErrStale.Error())
		set(x.id, `{"status":"`+x.on+`","version":"one"}`, x.off, "version: ")
		set(x.id, `{"status":"`+x.on+`","expectedStatus":"other"}`, x.off, bridge.ErrStale.Error())
		set(x.id, `{"status":"`+x.on+`","expectedStatus":"`+x.off+`","version":999}`, x.on, "")
	}
}

// A command changes the status and nothing else, also if somebody saves the thing after the command has read it.
func TestStatusCommandKeepsWhatOthersSave(t *testing.T) {
	t.Parallel()
	a := start(t)
	edits := map[string]struct{ column, field, aggregate, key string }{
		"cms.content":          {"title", ".Title", "cms-content", "cms:content:update-status:CC-1-v1"},
		"shortlink.link":       {"target_url", ".TargetURL", "short-link", "short-link:link:update-status:SL-1-v1"},
		"livecode.code":        {"target_url", ".TargetURL", "live-code", "live-code:live-code:update-status:LC-1-v1"},
		"openplatform.app":     {"remark", ".Remark", "open-platform-app", "open-platform:app:update-status:OA-2-v1"},
		"openplatform.package": {"remark", ".Remark", "open-platform-package", "open-platform:package:update-status:OP-1-v1"},
	}
	for _, x := range a.things() {
		edit, ok := edits[x.table]
		if !ok {
			continue
		}
		before, err := x.detail()
		a.must(err)
		tx, err := a.Pool.Begin(t.Context())
		a.must(err)
		_, err = tx.Exec(t.Context(), `update `+x.table+` set `+edit.column+` = 'edited', version = version + 1 where id = $1`, x.id)
		a.must(err)
		ask := bridge.UpdateStatus(x.typ, edit.aggregate, x.id, a.status(x), x.off, 1)
		e, err := a.commands.Enqueue(t.Context(), ask)
		a.must(err)
		if again, err := a.commands.Enqueue(t.Context(), ask); err != nil || !again.Existed || again.Command.IdempotencyKey != edit.key {
			t.Errorf("%s: asked again: %+v, %v", x.typ, again, err)
		}
		a.awaitLock()
		a.must(tx.Commit(t.Context()))
		if got := a.ended(e.Command.ID); got.Status != command.StatusSucceeded || got.RetryCount != 0 {
			t.Errorf("%s: %s after %d retries, %s", x.typ, got.Status, got.RetryCount, got.ErrorMessage)
		}
		if n := a.number(`select count(*) from `+x.table+` where `+edit.column+` = 'edited' and status = $1 and version = 3`, x.off); n != 1 {
			t.Errorf("%s: the edit or the status is lost", x.typ)
		}
		after, err := x.detail()
		a.must(err)
		changed := cmp.FilterPath(func(p cmp.Path) bool {
			return slices.Contains([]string{".Status", ".Version", edit.field}, p.Last().String())
		}, cmp.Ignore())
		if diff := cmp.Diff(before, after, changed); diff != "" {
			t.Errorf("%s changed more than the status\n%s", x.typ, diff)
		}
	}
	for _, table := range []string{"shortlink.link", "livecode.code"} {
		if n := a.number(`select count(*) from ` + table + ` where access_password = 'hash'`); n != 1 {
			t.Errorf("%s lost its access password", table)
		}
	}
}

func TestContentGetsItsWindow(t *testing.T) {
	t.Parallel()
	a := start(t)
	id, err := a.CMS.Write(t.Context(), "Sale", "All tea")
	a.must(err)
	window := func(payload, want string) {
		t.Helper()
		c := a.run("cms", "cms.content.update-status", id, payload)
		var got string
		err := a.Pool.QueryRow(t.Context(), `select concat_ws(' ', status, coalesce(extract(epoch from visible_at)::bigint::text, 'none'),
			coalesce(extract(epoch from expired_at)::bigint::text, 'none')) from cms.content`).Scan(&got)
		a.must(err)
		if got != want {
			t.Errorf("%s: %s, want %s; %s", payload, got, want, c.ErrorMessage)
		}
	}
	window(`{"status":"published","visibleAt":"1970-01-01T00:00:01Z"}`, "published 1 none")
	window(`{"currentStatus":"published","currentVisibleAt":"1970-01-01T01:00:02+01:00","currentExpiredAt":"1970-01-01T00:00:09Z"}`, "published 2 9")
	window(`{"status":"published","expiredAt":null}`, "published 2 none")
	window(`{"status":"unpublished"}`, "unpublished 2 none")
	window(`{"status":"published","expiredAt":"1970-01-01T00:00:09Z","currentExpiredAt":null}`, "unpublished 2 none")
	window(`{"status":"published","expiredAt":"1970-01-01T00:00:01Z"}`, "unpublished 2 none") // before it is visible
	window(`{"status":"published","expiredAt":"tomorrow"}`, "unpublished 2 none")
}
