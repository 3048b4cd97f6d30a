package floors

// A Kind is the prefix of the keys of one kind of document.
type Kind string

// Key returns the key of the named document. The name may be a wildcard.
func (k Kind) Key(name string) string { return string(k) + name }

// Documents of a subscription, by its name.
const (
	Name       Kind = "name."       // its claim on the name
	Assignment Kind = "assignment." // operators' changes to it
	Binding    Kind = "binding."    // the databases that may take its events
	Retries    Kind = "retries."    // its MaxAttempts, so that operators' tools apply the same limit
	Limit      Kind = "limit."      // the state through which its processes share its Limit
	Recall     Kind = "recall."     // the messages that its processes hold
	Readers    Kind = "readers."    // the shapes that its handlers read
	Stopped    Kind = "stopped."    // then a process: its answer to a command that stops the subscription
	Endpoint   Kind = "endpoint."   // then a webhook endpoint: whether it is disabled, and why
)

// Documents of a consumer, by its name.
const (
	Owner      Kind = "owner."   // its owner's claim
	Rebuild    Kind = "rebuild." // a rebuild that has not finished
	Subscriber Kind = Topics + "consumer="
)

// Other documents.
const (
	Process     Kind = "process."         // a running process, by its instance
	Cancel      Kind = "cancel."          // the runs that operators have cancelled in such a process
	Queue       Kind = "queue."           // a webhook endpoint's queue, by its name
	QueueGaps   Kind = "queue-gaps."      // the events that such a queue has missed
	OutboxName  Kind = "outbox-name."     // an outbox's name, by its source id, for users who cannot read mesh-admin
	Homes       Kind = "homes."           // the databases that have had an adopted source id, by that id
	Mark        Kind = "mark."            // the copy of a database's mark, by the mark's id
	Rewind      Kind = "rewind."          // the period whose events a restored outbox has lost, by its source id
	Topics      Kind = "topics="          // begins every key of topics
	TopicReport Kind = Topics + "outbox=" // what an outbox reports about its topics, by its source id
)

// Documents of which a mesh has one.
const (
	ClaimsComplete  = "claims.whole"    // every durable's claims are stored; missing after the bucket is lost
	ChangeJournal   = "change.journal"  // the operator's change of subscriptions that is under way
	ChangeLock      = "change.lock"     // the operator's process that makes it
	PauseDecisions  = "pauses.decided"  // when operators last resumed subscriptions, or restored their pauses
	QueueShards     = "queues.shards"   // the processes that deliver the webhook queues
	HubMaxPayload   = "hub.max_payload" // for processes behind a leaf node
	SubscriberIndex = string(Topics) + "index"
	IdleSubscribers = string(Topics) + "idle"
	Taps            = string(Topics) + "taps"
	FairQueues      = string(Topics) + "fair"
	Losses          = string(Topics) + "losses"  // of restored databases, with their repairs
	Rewinds         = string(Topics) + "rewinds" // the periods that outboxes have lost, and doubtful changes of server
	LastErrors      = string(Topics) + "errors"  // of failing processes; relays can write no key without this prefix
)
