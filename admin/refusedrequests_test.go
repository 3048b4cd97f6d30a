//go:build full

package admin_test

import (
	"fmt"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
)

// Whoever has no token cannot fill the audit log: it has his first request, and then the number of the others.
func TestRefusalsOfStrangersAreCounted(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	refused := func(want ...int) {
		t.Helper()
		var got []int
		for _, e := range s.audit("").Items {
			if e.Remote != "127.0.0.1" || e.Actor != "" || e.Action != "skipEvent" || e.Code != "unauthenticated" {
				t.Errorf("got %+v; want Remote \"127.0.0.1\", Actor \"\", Action \"skipEvent\", Code \"unauthenticated\"", e)
			}
			got = append(got, e.Count)
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("entries about %v requests, want %v", got, want)
		}
	}
	for range 100 {
		if r := s.raw("POST", base+"/events/x/skip", "", nil); !r.is(401, "unauthenticated") {
			t.Fatalf("got %v; want 401 unauthenticated", r)
		}
	}
	refused(0)
	s.admin.SummarizeRefusals(t.Context())
	s.admin.SummarizeRefusals(t.Context())
	refused(99, 0)
}

// However many addresses there are, memory and log have an end, and none is forgotten.
func TestRefusalsOfManyAddressesAreBounded(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	const many = 3000
	for i := range many {
		e := client.AuditEntry{At: time.Now(), Remote: fmt.Sprintf("2001:db8::%x", i), Action: "skipEvent", Outcome: "refused", Status: 401}
		if known, err := s.admin.NoteRefusal(t.Context(), e); err != nil || known > 1001 {
			t.Fatalf("%d addresses, %v; want at most 1001", known, err)
		}
	}
	s.admin.SummarizeRefusals(t.Context())
	if items := s.audit("?limit=200").Items; len(items) < 100 || len(items) > 102 { // a minute may have passed
		t.Errorf("%d entries; want 100 to 102", len(items))
	}
}
