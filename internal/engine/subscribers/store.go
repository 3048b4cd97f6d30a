package subscribers

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

const maxRequests = 32 // limit on the concurrent NATS requests of one Store call

// An envelope wraps each stored document. Its key has one token, as a checkpoint's does, and it decodes as the checkpoint
// of a renamed subscription, which readers of checkpoints skip.
type envelope[T any] struct {
	Subscription string `json:"subscription"`
	RenamedTo    string `json:"renamedTo"`
	Value        T      `json:"value"`
}

func newEnvelope[T any](key string, value T) envelope[T] {
	return envelope[T]{Subscription: key, RenamedTo: "(not a subscription)", Value: value}
}

func loadDocument[T any](ctx context.Context, s Store, key string, value *T) (revision uint64, err error) {
	e := newEnvelope(key, *value)
	revision, _, err = s.bucket.Load(ctx, key, &e)
	*value = e.Value
	return revision, err
}

func changeDocument[T any](ctx context.Context, s Store, key string, edit func(*T) bool) (T, error) {
	e, err := kv.Change(ctx, s.bucket, key, func(e *envelope[T], _ bool) bool {
		*e = newEnvelope(key, e.Value)
		return edit(&e.Value)
	})
	return e.Value, err
}

// An Index lists the documents of this package. A writer stores its document first and the index second, so a reader
// that finds an entry unchanged has missed no completed write. The index is stored in NATS, so its JSON must stay
// compatible.
type Index struct {
	Consumers map[string]uint64 `json:"consumers,omitempty"` // the revision of each Subscriber
	Outboxes  []string          `json:"outboxes,omitempty"`  // ids of the outboxes that have stored a Report
}

// A Store reads and writes the documents of this package. The NATS user of every role except the receiver may call all
// its methods. A Store is safe for concurrent use.
type Store struct {
	bucket     *kv.Bucket
	bucketName string
	js         jetstream.JetStream
	names      mesh.Names
}

// Open returns the store of a mesh. It sends no request.
func Open(js jetstream.JetStream, names mesh.Names) Store {
	return In(kv.Open(js, names.FloorsBucket()), js, names)
}

// In is like [Open], for a caller that has already opened the bucket mesh-floors.
func In(bucket *kv.Bucket, js jetstream.JetStream, names mesh.Names) Store {
	return Store{bucket, names.FloorsBucket(), js, names}
}

// Index returns the index and its revision, which is 0 if nothing was stored yet.
func (s Store) Index(ctx context.Context) (index Index, revision uint64, err error) {
	revision, err = loadDocument(ctx, s, floors.SubscriberIndex, &index)
	return index, revision, err
}

// Get returns the subscribers in the given order. An unknown consumer has no topics. If the error is an
// [UnreadableError], the list is still valid, and the corrupt subscribers in it have no topics.
func (s Store) Get(ctx context.Context, consumers ...string) ([]Subscriber, error) {
	list, corrupt := make([]Subscriber, len(consumers)), make([]error, len(consumers))
	err := runConcurrently(len(list), func(i int) (err error) {
		list[i], _, corrupt[i], err = s.loadSubscriber(ctx, consumers[i])
		return err
	})
	return list, cmp.Or(err, s.unreadable(consumers, corrupt))
}

// All returns every subscriber, sorted by consumer, including those that were unsubscribed from all their types.
func (s Store) All(ctx context.Context) ([]Subscriber, error) {
	index, _, err := s.Index(ctx)
	if err != nil {
		return nil, err
	}
	var consumers []string
	for consumer := range index.Consumers {
		consumers = append(consumers, consumer)
	}
	slices.Sort(consumers)
	return s.Get(ctx, consumers...)
}

// Update lets edit change each consumer's document by compare-and-set, and returns the results. edit may run
// concurrently and more than once. Update also repairs the index, so it is safe to repeat after a crash.
//
// Update leaves corrupt documents unchanged, and reports them as [Store.Get] does.
func (s Store) Update(ctx context.Context, consumers []string, edit func(*Subscriber) (changed bool)) ([]Subscriber, error) {
	list, revisions, corrupt := make([]Subscriber, len(consumers)), make([]uint64, len(consumers)), make([]error, len(consumers))
	err := runConcurrently(len(list), func(i int) error {
		return retryOnConflict(ctx, func() (err error) {
			list[i], revisions[i], corrupt[i], err = s.loadSubscriber(ctx, consumers[i])
			if err != nil || corrupt[i] != nil || !edit(&list[i]) {
				return err
			}
			key := floors.Subscriber.Key(consumers[i])
			if err = s.bucket.Save(ctx, key, newEnvelope(key, list[i]), revisions[i]); err == nil {
				_, revisions[i], _, err = s.bucket.Get(ctx, key)
			}
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	err = s.changeIndex(ctx, func(index *Index) (changed bool) {
		for i, consumer := range consumers {
			if revisions[i] > index.Consumers[consumer] {
				index.Consumers[consumer] = revisions[i]
				changed = true
			}
		}
		return changed
	})
	return list, cmp.Or(err, s.unreadable(consumers, corrupt))
}

// PutReport stores an outbox's report, and lists it in the index.
func (s Store) PutReport(ctx context.Context, r Report) error {
	if err := s.bucket.Set(ctx, floors.TopicReport.Key(r.Source), newEnvelope(floors.TopicReport.Key(r.Source), r)); err != nil {
		return err
	}
	return s.changeIndex(ctx, func(index *Index) bool {
		if slices.Contains(index.Outboxes, r.Source) {
			return false
		}
		index.Outboxes = append(index.Outboxes, r.Source)
		return true
	})
}

// Reports returns the reports of all outboxes, sorted by name.
func (s Store) Reports(ctx context.Context) ([]Report, error) {
	index, _, err := s.Index(ctx)
	if err != nil {
		return nil, err
	}
	list := make([]Report, len(index.Outboxes))
	err = runConcurrently(len(list), func(i int) error {
		_, err := loadDocument(ctx, s, floors.TopicReport.Key(index.Outboxes[i]), &list[i])
		return err
	})
	list = slices.DeleteFunc(list, func(r Report) bool { return r.Source == "" })
	slices.SortFunc(list, func(a, b Report) int { return strings.Compare(a.Name+a.Source, b.Name+b.Source) })
	return list, err
}

// NamedReports is like [Store.Reports], but each report has the name that its outbox has in the console.
func (s Store) NamedReports(ctx context.Context) ([]Report, error) {
	list, err := s.Reports(ctx)
	if err != nil {
		return list, err
	}
	databases := map[string]string{}
	for _, r := range list {
		databases[r.Source] = r.Database()
	}
	names := outboxname.Lookup(ctx, s.js, s.names, databases)
	for i := range list {
		list[i].Name = names[list[i].Source]
	}
	slices.SortFunc(list, func(a, b Report) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}

// Database returns the outbox's database and schema as "database.schema". It needs the Name that the relay stored,
// which [Store.NamedReports] replaces.
func (r Report) Database() string {
	if database, schema, ok := strings.Cut(r.Name, "/"); ok {
		return database + "." + schema
	}
	return r.Name
}

// ForgetReport removes the report of an outbox that has left the mesh.
func (s Store) ForgetReport(ctx context.Context, source string) error {
	if err := s.UnlistReport(ctx, source); err != nil {
		return err
	}
	return s.bucket.Delete(ctx, floors.TopicReport.Key(source))
}

// UnlistReport hides a report from [Store.Reports] until its relay stores the next one.
func (s Store) UnlistReport(ctx context.Context, source string) error {
	return s.changeIndex(ctx, func(index *Index) bool {
		before := len(index.Outboxes)
		index.Outboxes = slices.DeleteFunc(index.Outboxes, func(listed string) bool { return listed == source })
		return len(index.Outboxes) < before
	})
}

func (s Store) changeIndex(ctx context.Context, edit func(*Index) bool) error {
	return retryOnConflict(ctx, func() error {
		_, err := changeDocument(ctx, s, floors.SubscriberIndex, func(index *Index) bool {
			if index.Consumers == nil {
				index.Consumers = map[string]uint64{}
			}
			return edit(index)
		})
		return err
	})
}

// retryOnConflict repeats write until it meets no conflict. The few tries of kv.Change are not enough in a deploy, when
// many processes write the index at once.
func retryOnConflict(ctx context.Context, write func() error) error {
	for try := 1; ; try++ {
		err := write()
		if !errors.Is(err, kv.ErrConflict) || retry.Sleep(ctx, retry.Delay(try, 10*time.Millisecond, time.Second)) != nil {
			return err
		}
	}
}

func runConcurrently(n int, request func(i int) error) error {
	var group errgroup.Group
	group.SetLimit(maxRequests)
	for i := range n {
		group.Go(func() error { return request(i) })
	}
	return group.Wait()
}
