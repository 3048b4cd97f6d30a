package mirror

import (
	"errors"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/streamread"
)

// keys is a mirror of subjects, with the callbacks through which a source drives it.
type keys struct {
	*Mirror[[]string]
	streamread.Follower
	errs []error
}

func newKeys(strict bool) *keys {
	k := &keys{Mirror: New(Config[[]string]{
		Lock: new(sync.Mutex), Strict: strict,
		New:   func() *[]string { return new([]string) },
		Count: func(list *[]string) int { return len(*list) },
	})}
	k.Follower = k.follower(streamread.Follower{OnError: func(err error) { k.errs = append(k.errs, err) }})
	return k
}

func (k *keys) add(names ...string) { *k.Target() = append(*k.Target(), names...) }

func (k *keys) sync() { k.Synced(streamread.Moment{At: time.Now()}) }

func (k *keys) want(t *testing.T, when string, stale bool, names ...string) {
	t.Helper()
	if got := *k.Data(); !slices.Equal(got, names) || k.ExpectedCount() != len(names) || k.Stale() != stale {
		t.Errorf("%s: got %q, count %d, stale %t; want %q, stale %t", when, got, k.ExpectedCount(), k.Stale(), names, stale)
	}
}

func TestReadersKeepTheOldCopyDuringAReload(t *testing.T) {
	k := newKeys(false)
	k.OnBegin()
	k.add("a")
	k.want(t, "during the first load", true)
	k.sync()
	k.add("b")
	k.want(t, "after the first load", false, "a", "b")

	k.OnBegin()
	k.add("abandoned")
	k.OnBegin()
	k.add("c")
	k.want(t, "during a reload", false, "a", "b")
	k.sync()
	k.want(t, "after a reload", false, "c")
}

func TestStrictMirrorDropsItsCopyAtAReload(t *testing.T) {
	k := newKeys(true)
	k.add("a")
	k.sync()
	k.OnBegin()
	k.want(t, "at the start of a reload", true)
	k.add("b")
	k.want(t, "during a reload", true, "b")
	k.sync()
	k.want(t, "after a reload", false, "b")
}

func TestErrorMakesOnlyAStrictMirrorStaleAtOnce(t *testing.T) {
	for _, strict := range []bool{false, true} {
		k := newKeys(strict)
		k.add("a")
		k.sync()
		k.OnError(nats.ErrTimeout)
		k.want(t, "after an error", strict, "a")
		if !slices.Equal(k.errs, []error{nats.ErrTimeout}) {
			t.Errorf("strict %t: the owner got the errors %v, want one timeout", strict, k.errs)
		}
	}
}

func TestCopyIsStaleAfterMaxAge(t *testing.T) {
	k := newKeys(false)
	k.Synced(streamread.Moment{At: time.Now().Add(-MaxAge - time.Millisecond)})
	k.want(t, "after MaxAge", true)
}

func TestFollowEndsOnAClosedConnection(t *testing.T) {
	nc, err := nats.Connect("nats://127.0.0.1:1", nats.InProcessServer(noServer{}), nats.RetryOnFailedConnect(true))
	if err != nil {
		t.Fatal(err)
	}
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	go nc.Close()
	err = newKeys(false).Follow(t.Context(), streamread.Source{JS: js, Stream: "S", Subject: ">"}, streamread.Follower{})
	if !errors.Is(err, nats.ErrConnectionClosed) {
		t.Errorf("Follow returned %v, want %v", err, nats.ErrConnectionClosed)
	}
}

// noServer replaces the network, and refuses every connection.
type noServer struct{}

func (noServer) InProcessConn() (net.Conn, error) { return nil, errors.New("no server") }
