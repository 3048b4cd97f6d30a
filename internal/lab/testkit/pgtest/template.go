package pgtest

import (
	"context"
	"net/url"
	"testing"
)

// Template fills a template database once per process, as [URL] does, but with several steps. It returns a reference
// that a child process can pass to [Copy].
func Template(tb testing.TB, steps ...func(ctx context.Context, url string) error) string {
	tb.Helper()
	mustBeRunning(tb)
	shared.mu.Lock()
	defer shared.mu.Unlock()
	if err := shared.open(); err != nil {
		tb.Fatalf("pgtest: %v", err)
	}
	template := shared.templateFor(steps...)
	if template.err != nil {
		tb.Fatalf("pgtest: template: %v", template.err)
	}
	reference := shared.admin.server
	reference.Fragment = template.name
	return reference.String()
}

// Copy is like [URL] for the result of another process's [Template]. The database is on that process's server.
func Copy(tb testing.TB, template string) string {
	tb.Helper()
	server, err := url.Parse(template)
	if err != nil {
		tb.Fatal("pgtest: the template is not a result of Template")
	}
	from := server.Fragment
	server.Fragment = ""
	a, err := newAdmin(server.String())
	if err != nil {
		tb.Fatalf("pgtest: %v", err)
	}
	tb.Cleanup(func() { _ = a.close() })
	name, err := a.create(from)
	if err != nil {
		tb.Fatalf("pgtest: %v", err)
	}
	tb.Cleanup(func() {
		if err := a.drop(name); err != nil {
			tb.Errorf("pgtest: %v", err)
		}
	})
	return a.url(name)
}
