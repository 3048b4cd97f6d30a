package verdict

import "time"

// A Verdict is what one admin server finds wrong with its outbox and the mesh.
type Verdict struct {
	Causes  []Cause
	Partial bool // some facts could not be read, so causes may be missing
}

// A Cause is a cause of the overview that needs a person, and may have no other source of alerts.
type Cause struct {
	Condition string // its fixed name, such as commands_overdue
	Subject   string // the subscriber, flow or role that it is about, if any
	Name      string // shown in place of Subject, if that is an id
	MeshWide  bool   // the admin servers of all outboxes find it
	Lasting   bool   // it does not end by itself, so it alerts at once
	Doubtful  bool   // it rests on old facts, or may follow from another cause: it opens no incident, and resolves none

	// Unless lists sources of alerts. The cause is left to one of them while that has a problem with the cause's outbox
	// or one of its Subscribers.
	Unless      []string
	Subscribers []string // names of subscriptions and consumers
	OfWebhooks  bool     // the role webhook runs one of them

	Consumers []string // for the filters of rules, like Type
	Type      string

	Text, Remedy string
	Command      string // without "jetmesh"
	Count        int
	Since        time.Time // zero if unknown
}
