package subscribers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/natsx/floors"
)

// An UnreadableError lists the consumers whose registrations are corrupt. A call that returns it has succeeded for all
// other consumers.
type UnreadableError struct {
	Causes map[string]error // by consumer
	bucket string
}

// Consumers returns the sorted names of the consumers whose registrations are corrupt. e may be nil.
func (e *UnreadableError) Consumers() []string {
	if e == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(e.Causes))
}

// Has reports whether a consumer's registration is corrupt. e may be nil.
func (e *UnreadableError) Has(consumer string) bool { return e != nil && e.Causes[consumer] != nil }

// Remedy says how to repair a consumer's registration.
func (e *UnreadableError) Remedy(consumer string) string {
	return fmt.Sprintf("run `nats kv del %s %s`; the relays then write back what they have stored", e.bucket, floors.Subscriber.Key(consumer))
}

func (e *UnreadableError) Error() string {
	first := e.Consumers()[0]
	more := ""
	if len(e.Causes) > 1 {
		more = fmt.Sprintf(". `jetmesh doctor` names %d more", len(e.Causes)-1)
	}
	return fmt.Sprintf("the registration of subscriber %s is corrupt (%.200s): %s%s", first, e.Causes[first], e.Remedy(first), more)
}

// SplitUnreadable separates an [UnreadableError] from other errors. At most one result is not nil.
func SplitUnreadable(err error) (*UnreadableError, error) {
	if unreadable, ok := errors.AsType[*UnreadableError](err); ok {
		return unreadable, nil
	}
	return nil, err
}

// unreadable returns an [UnreadableError] if any cause is set. causes has one entry for each consumer.
func (s Store) unreadable(consumers []string, causes []error) error {
	e := &UnreadableError{Causes: map[string]error{}, bucket: s.bucketName}
	for i, cause := range causes {
		if cause != nil {
			e.Causes[consumers[i]] = cause
		}
	}
	if len(e.Causes) == 0 {
		return nil
	}
	return e
}

// loadSubscriber reads a registration. If that is missing or corrupt, the subscriber has no topics.
func (s Store) loadSubscriber(ctx context.Context, consumer string) (sub Subscriber, revision uint64, corrupt, err error) {
	sub.Consumer = consumer
	data, revision, found, err := s.bucket.Get(ctx, floors.Subscriber.Key(consumer))
	if !found {
		return sub, revision, nil, err
	}
	var stored envelope[Subscriber]
	corrupt = json.Unmarshal(data, &stored)
	if corrupt == nil {
		corrupt = stored.Value.validate(consumer)
	}
	if corrupt != nil {
		return sub, revision, corrupt, nil
	}
	return stored.Value, revision, nil, nil
}

// validate rejects values that Postgres would reject. A relay stores all changed registrations in one statement, so one
// bad value would make all of them fail.
func (s Subscriber) validate(consumer string) error {
	if s.Consumer != consumer {
		return fmt.Errorf("it names consumer %.80q", s.Consumer)
	}
	if s.Run < 0 || s.Run > math.MaxInt32 {
		return fmt.Errorf("run %d is out of range", s.Run)
	}
	for eventType, t := range s.Topics {
		if err := check.Type("type", eventType); err != nil {
			return err
		}
		for _, at := range []time.Time{t.Start, t.ChangedAt} {
			if year := at.UTC().Year(); year < 1 || year > 9999 {
				return fmt.Errorf("type %s has a time in the year %d", eventType, year)
			}
		}
	}
	return nil
}
