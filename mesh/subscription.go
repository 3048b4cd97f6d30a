package mesh

import (
	"context"
	"errors"
	"reflect"
	"time"
)

// A Subscription runs handlers for the events of one or more consumers, which it owns:
// the outcome of its handler is the event's status. Make one with [Handle], [HandleBatch] or their
// namesakes in package outbox, and give it to service.Run. [Tap] makes it a listener. Subscriptions of the same name are merged. The zero value of a
// setting means its default; settings of one subscription that disagree fail at start.
type Subscription struct {
	// Name of the subscription and its durable: 1 to 64 of A-Z a-z 0-9 _ -. Default: the
	// consumer. A subscription that owns several consumers needs a name.
	Name string
	// Title says in a few words what its handlers do, for operators; optional.
	Title string
	// RetryFor keeps retrying an event that has no attempts left, until this long after its first failure; at most 1000 h.
	// Operators are alerted when the attempts run out, and the further retries are at most Backoff.Cap apart. It does not
	// apply to a [Permanent] error, a crash loop, or an event with its own MaxAttempts.
	//
	// The default is 23 h, or [Config].RetryFor. It is [Off] if MaxAttempts is set.
	RetryFor time.Duration
	// MaxAttempts is how often a handler may fail before its event is exhausted; default 10, at most 1000. An event's
	// own MaxAttempts overrides it.
	MaxAttempts int
	// Concurrency is how many handlers run at once in this process; default 16, at most 10,000. The process also
	// prefetches that many messages, or more while handlers are fast, and keeps them from being redelivered. With
	// a handler for batches the default is 4, and Concurrency times BatchSize is at most 10,000.
	//
	// Transactional handlers that leave it zero share three quarters of their pool, if its size is
	// known. A Concurrency that is set is subtracted from the pool first.
	Concurrency int
	// BatchSize is the most events in one call of a handler made with [HandleBatch]; default 100.
	BatchSize int
	// BatchWait is how long the first event of a batch waits for others; default 10 ms, at most 10 s.
	BatchWait time.Duration
	// Limit bounds the handlers of all processes together; default none.
	Limit Limit
	// Timeout of one handler run; default 30 s, at most 1000 h.
	Timeout time.Duration
	// AckWait is how long the server waits for an ack or a heartbeat before it redelivers; default 10 s, at least 1 s.
	// Running handlers send a heartbeat every AckWait/3. Once the durable exists, the durable's value applies: change
	// it with `jetmesh subs set`.
	AckWait time.Duration
	// Backoff between attempts.
	Backoff Backoff
	// Start is where a new [Tap] begins. Other subscribers have none.
	Start Start
	// Unordered is for independent jobs: the events of an aggregate run side by side, and none waits for a failed one.
	//
	// By default each aggregate's events are handled one at a time, in commit order, on any number of processes. Later
	// events wait in the outbox while one is retrying, postponed or exhausted.
	//
	// A deploy may change it: the process that started last decides. What an operator sets with `jetmesh subs set`
	// stays until the code agrees.
	Unordered bool
	// AnyDatabase lets processes on different databases share the events, for databases that are interchangeable. Each has
	// its own inbox, so a redelivered event may take effect in two. Default false: a subscription with transactional
	// handlers is bound to the first database that runs it, and a process on another one takes none of its events until
	// jetmesh subs move. A restore, a failover or a dump that replaces the database keeps the binding.
	AnyDatabase bool
	// FairBy names a header, such as "tenant". While events wait, the header's values are served in turn, so that one
	// tenant's flood or hanging calls do not delay the others. Events without the header count as one tenant. Default "":
	// the oldest event goes first. A deploy may change it, and relays follow within a minute.
	// [Defaults].Tenant sets it for all subscribers.
	FairBy string
	// AwaitHandler is how long an event waits, without an attempt, while no process of the subscription has a handler for
	// its type, as during a deploy; then it fails. Default 10 min; with [Off] it fails at once.
	AwaitHandler time.Duration
	// Payloads configures how the typed handlers given here decode payloads. Subscriptions of the same name may differ in
	// it.
	Payloads Payloads

	// Binding is the handler. [Handle] sets it, and a program leaves it alone.
	Binding Binding
}

// A Binding is a handler and the events that it gets, as the engine reads them.
type Binding struct {
	Consumer, Type string
	From           From          // zero unless the consumer subscribes to the published events of Type
	Retention      time.Duration // of that [Topic]
	Tap            string        // the name given to [Tap], which its consumers keep if the subscription's Name changes

	Handler     Handler      // decodes the payload, and calls the program's function
	Payload     reflect.Type // what it decodes into; nil if the payload stays raw
	Codec       *Codec       // what it decodes with; nil for JSON and for a raw payload
	Batch       bool         // it was made with [HandleBatch]
	OnExhausted func(ctx context.Context, d Delivery[[]byte], cause error) error

	Err   error // the declaration's invalid settings
	Extra any   // what jetmesh's other packages have added, such as the handler's database
}

// Invalid returns s with a configuration error, which is reported at the start along with any others. It is for packages that
// build subscriptions from their own settings.
func (s Subscription) Invalid(err error) Subscription {
	s.Binding.Err = errors.Join(s.Binding.Err, err)
	return s
}
