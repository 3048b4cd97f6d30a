//go:build full

package readers

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/roster"
)

type bucket struct {
	*kv.Bucket
	t *testing.T
}

func newBucket(t *testing.T, maxBytes int64) bucket {
	t.Parallel()
	_, nc := natstest.Start(t)
	js, err := jetstream.New(nc)
	if err == nil {
		_, err = js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "floors", MaxBytes: maxBytes})
	}
	if err != nil {
		t.Fatal(err)
	}
	return bucket{kv.Open(js, "floors"), t}
}

// reading returns a build whose two handlers read one field.
func reading(field string) *Build {
	s := shape.OfReader(reflect.StructOf([]reflect.StructField{{Name: "F", Type: reflect.TypeFor[int](), Tag: reflect.StructTag(`json:"` + field + `"`)}}))
	return NewBuild([]shape.Reader{{Type: "a", Consumer: "c", Shape: s}, {Type: "b", Consumer: "c", Shape: s}}, nil)
}

func (b bucket) start(subscription string, build *Build, at time.Time) {
	b.t.Helper()
	if err := build.Store(b.t.Context(), b.Bucket, subscription, true, at); err != nil {
		b.t.Fatal(err)
	}
}

func (b bucket) read(subscription string) (d Document, revision uint64) {
	b.t.Helper()
	revision, _, err := b.Load(b.t.Context(), floors.Readers.Key(subscription), &d)
	if err != nil {
		b.t.Fatal(err)
	}
	return d, revision
}

func hashes(versions []Version) (list []string) {
	for _, v := range versions {
		list = append(list, v.Hash)
	}
	return list
}

func TestDocumentIsBoundedAndWrittenOnlyOnChange(t *testing.T) {
	b := newBucket(t, -1)
	for i := range 3 * maxVersions {
		b.start("mail", reading(fmt.Sprint("f", i)), time.Now())
	}
	latest := reading(fmt.Sprint("f", 3*maxVersions-1))
	d, before := b.read("mail")
	if len(d.Versions) != maxVersions || len(d.Shapes) != maxVersions || d.Versions[maxVersions-1].Hash != latest.Hash {
		t.Fatalf("got %d versions and %d shapes, want the latest %d of each", len(d.Versions), len(d.Shapes), maxVersions)
	}
	b.start("mail", latest, time.Now())
	if _, after := b.read("mail"); after != before {
		t.Errorf("got revision %d after a restart, want %d", after, before)
	}
	if err := reading("f0").Store(t.Context(), b.Bucket, "mail", false, time.Now()); err != nil {
		t.Fatal(err)
	}
	d, _ = b.read("mail")
	if d.Version(reading("f0").Hash) == nil || d.Versions[maxVersions-1].Hash != latest.Hash {
		t.Errorf("got %v, want the version that still runs restored, but not as the latest", hashes(d.Versions))
	}
}

func TestVersionWithoutRoomStillReplacesTheOlder(t *testing.T) {
	for name, size := range map[string]int64{"large shapes": -1, "a full bucket": 40 << 10} {
		t.Run(name, func(t *testing.T) {
			b, next := newBucket(t, size), reading("new")
			b.start("mail", reading("old"), time.Now())
			if size < 0 {
				next = reading(strings.Repeat("x", maxBytes))
			} else if err := b.Set(t.Context(), "other", strings.Repeat("x", 10<<10)); err != nil {
				t.Fatal(err)
			}
			err := next.Store(t.Context(), b.Bucket, "mail", true, time.Now())
			d, _ := b.read("mail")
			if got := d.ActiveVersions([]string{d.Versions[1].Hash}, time.Now()); !errors.Is(err, ErrNoRoom) || len(got) != 1 || !got[0].NoRoom {
				t.Errorf("got %+v and %v, want only a version without room", got, err)
			}
		})
	}
}

func TestTidyKeepsTheVersionsThatCount(t *testing.T) {
	b, now := newBucket(t, -1), time.Now()
	old, next := reading("old"), reading("new")
	cases := map[string]struct{ running, want []string }{
		"deploying":   {[]string{old.Hash, next.Hash}, []string{old.Hash, next.Hash}},
		"deployed":    {[]string{next.Hash}, []string{next.Hash}},
		"stopped":     {nil, []string{next.Hash}},
		"killed":      {nil, []string{old.Hash, next.Hash}}, // the older version may have run for longer
		"starting":    {[]string{old.Hash}, []string{old.Hash, next.Hash}},
		"rolled-back": {[]string{old.Hash}, []string{old.Hash}},
		"released":    {[]string{""}, nil},
		"removed":     {nil, nil},
	}
	p := roster.Process{SeenAt: now}
	for name, c := range cases {
		b.start(name, old, now.Add(-3*time.Hour))
		if name == "stopped" {
			if err := old.End(t.Context(), b.Bucket, name, now.Add(-150*time.Minute)); err != nil {
				t.Fatal(err)
			}
		}
		if name == "starting" {
			b.start(name, next, now)
		} else {
			b.start(name, next, now.Add(-2*time.Hour))
		}
		for _, hash := range c.running {
			p.Subscriptions = append(p.Subscriptions, roster.SubscriptionInfo{Name: name, Readers: hash})
		}
	}
	err := errors.Join(b.Set(t.Context(), floors.Process.Key("p"), p), Tidy(t.Context(), b.Bucket, func(name string) bool { return name != "removed" }, now))
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range cases {
		if d, _ := b.read(name); !slices.Equal(hashes(d.Versions), c.want) || len(d.Shapes) != len(c.want) {
			t.Errorf("%s: got %v with %d shapes, want %v", name, hashes(d.Versions), len(d.Shapes), c.want)
		}
	}
}
