package mesh

import (
	"fmt"
	"slices"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/natsx/natsrights"
	"jetmesh/internal/webhooks/hookstream"
)

// A Role is a kind of client of the NATS server, with a user of its own. [Names.Permissions] lists each role's
// permissions.
type Role string

const (
	RoleRelay   Role = "relay"   // sends events and settles rows: jetmesh serve
	RoleHandler Role = "handler" // runs subscriptions and executes commands: the services
	RoleWebhook Role = "webhook" // runs subscriptions and knows the secrets of webhook endpoints: jetmesh serve
	RoleAdmin   Role = "admin"   // makes the streams, and does what operators do: jetmesh topology, jetmesh subs
)

// RoleReceiver reads and acks the notifications that rules send to a subject. Its user is optional, so it is not among
// [Roles].
const RoleReceiver Role = "notification-receiver"

// Roles lists the roles that have a user in every mesh.
func Roles() []Role { return []Role{RoleRelay, RoleHandler, RoleWebhook, RoleAdmin} }

// Permissions are the subjects that a user of the server may publish to and subscribe to. Everything
// else is denied to it.
type Permissions struct{ Publish, Subscribe []string }

// InDomain adds the subjects that a user of a leaf node needs to reach a JetStream domain. The plain subjects stay,
// because the domain's own servers check those. An empty domain adds nothing.
func (p Permissions) InDomain(domain string) Permissions {
	publish := slices.Clone(p.Publish)
	for _, subject := range p.Publish {
		if routed := natsrights.InDomain(domain, subject); routed != subject {
			publish = append(publish, routed)
		}
	}
	return Permissions{Publish: publish, Subscribe: p.Subscribe}
}

// User returns the name of a role's NATS user: <role> with the default prefix, otherwise <prefix>-<role>, because user
// names are unique on a server.
func (n Names) User(r Role) string {
	if n.prefix == defaultPrefix {
		return string(r)
	}
	return n.prefix + "-" + string(r)
}

// InboxPrefix is where a role's user receives answers. Each role has its own, because a user that may
// subscribe to _INBOX.> can read all users' replies. [Connect] uses it for a user of that name.
func (n Names) InboxPrefix(r Role) string { return natsrights.InboxOf(n.User(r)) }

// Permissions returns the minimal NATS permissions of a role, as listed in nats.conf.
//
// NATS permissions have limits: read access covers a whole stream, every handler may write any failure record, and the
// server checks who creates a consumer but not where a push consumer delivers.
func (n Names) Permissions(r Role) Permissions {
	events, dead, outcomes := n.EventsStream(), n.DeadStream(), n.OutcomesStream()
	failures, checkpoints := "KV_"+n.FailuresBucket(), "KV_"+n.FloorsBucket()
	hints, commands := n.CommandsStream(), "KV_"+n.CommandsBucket()
	admin, audit, webhooks := "KV_"+n.AdminBucket(), n.AuditStream(), "KV_"+n.WebhooksBucket()
	all := []string{events, dead, outcomes, failures, checkpoints, hints, commands, admin, "KV_" + n.RulesBucket(), n.NotificationsStream(),
		webhooks, n.AttemptsStream()}

	// Every role may read the server's information and its own permissions.
	publish := []string{"$JS.API.INFO", "$SYS.REQ.USER.INFO"}
	add := func(subjects ...string) { publish = append(publish, subjects...) }
	// Read the configuration and state of streams, which each start compares.
	inspect := func() {
		for _, stream := range append(all, audit) {
			add("$JS.API.STREAM.INFO." + stream)
		}
	}
	read := func(stream string) { add("$JS.API.STREAM.MSG.GET." + stream) }
	ack := func(stream string) { add("$JS.ACK."+stream+".>", natsrights.LongAck(stream, "*")) }
	// Listing and watching a stream use short-lived consumers with generated names.
	list := func(stream string) {
		add("$JS.API.CONSUMER.CREATE."+stream+".>", "$JS.API.CONSUMER.INFO."+stream+".*",
			"$JS.API.CONSUMER.MSG.NEXT."+stream+".*", "$JS.API.CONSUMER.DELETE."+stream+".*")
	}

	switch r {
	case RoleRelay:
		inspect()
		// Publish events and replays.
		add(n.prefix+".events.>", n.prefix+".replay.>")
		// Read messages to verify duplicates and detect losses; trim handled messages.
		read(events)
		add("$JS.API.STREAM.PURGE." + events)
		// Read the durables' filters and positions, but create or delete no durable.
		add("$JS.API.CONSUMER.LIST."+events, "$JS.API.CONSUMER.INFO."+events+".*")
		// Consume the outbox's outcomes through its durable.
		add("$JS.API.CONSUMER.CREATE."+outcomes+".*."+n.OutcomeSubject("*"), "$JS.API.CONSUMER.INFO."+outcomes+".*",
			"$JS.API.CONSUMER.MSG.NEXT."+outcomes+".*")
		ack(outcomes)
		// Read the failure records of waiting rows, apply operators' decisions to rows, and delete both when finished.
		read(failures)
		list(failures)
		add("$KV."+n.FailuresBucket()+".>", "$JS.API.STREAM.PURGE."+failures)
		// Keep the documents of topics and taps. The single wildcard excludes the keys that claim names and consumers.
		read(checkpoints)
		add("$KV." + n.FloorsBucket() + ".*")
		// Delete dead letters when their rows are purged.
		read(dead)
		list(dead)
		add("$JS.API.STREAM.MSG.DELETE." + dead)
	case RoleHandler, RoleWebhook:
		inspect()
		// Publish outcomes and dead letters.
		add(n.prefix+".outcomes.*", n.prefix+".dead.>")
		// Create, check and recreate durables, and read the messages that a replaced durable held.
		add("$JS.API.CONSUMER.LIST."+events, "$JS.API.CONSUMER.CREATE."+events+".*", "$JS.API.CONSUMER.INFO."+events+".*",
			"$JS.API.CONSUMER.MSG.NEXT."+events+".*", "$JS.API.CONSUMER.DELETE."+events+".*")
		ack(events)
		read(events)
		// Read and write failure records and leases.
		read(failures)
		list(failures)
		add("$KV." + n.FailuresBucket() + ".>")
		// Read and write checkpoints, and claims on names and consumers.
		read(checkpoints)
		add("$KV." + n.FloorsBucket() + ".>")
		if r == RoleWebhook {
			// Read webhook endpoints with their secrets, which other roles are not granted, and enable or disable them.
			read(webhooks)
			list(webhooks)
			list(checkpoints)
			// Publish the result of each webhook request.
			add(n.AttemptSubject("*"))
			break
		}
		// Read, write and watch compensation commands, and wake their executors.
		read(commands)
		list(commands)
		add("$KV."+n.CommandsBucket()+".*", n.prefix+".commands.>")
		add("$JS.API.CONSUMER.CREATE."+hints+".*."+n.CommandFilter("*"), "$JS.API.CONSUMER.INFO."+hints+".*",
			"$JS.API.CONSUMER.MSG.NEXT."+hints+".*")
		ack(hints)
	case RoleAdmin:
		// Full access to the mesh's streams, through jetmesh or by hand, and no access to other streams.
		for _, stream := range all {
			add("$JS.API.STREAM.*."+stream, "$JS.API.STREAM.MSG.*."+stream, "$JS.API.STREAM.LEADER.*."+stream,
				"$JS.API.CONSUMER.*."+stream, "$JS.API.CONSUMER.*."+stream+".>", "$JS.API.CONSUMER.MSG.NEXT."+stream+".*",
				"$JS.API.CONSUMER.LEADER.*."+stream+".*")
		}
		add("$JS.API.STREAM.NAMES", "$JS.API.STREAM.LIST")
		// The audit log is made, written and read; not changed, purged or deleted.
		add("$JS.API.STREAM.INFO."+audit, "$JS.API.STREAM.CREATE."+audit)
		list(audit)
		add(n.AuditSubject("*", "*"))
		// Write the admin API's tokens, jobs and stored responses.
		add("$KV." + n.AdminBucket() + ".>")
		// Publish refills and replays. New events enter only through an outbox.
		add(n.prefix + ".replay.>")
		// Write operators' decisions, and the checkpoints and claims of renamed or removed subscriptions.
		add("$KV."+n.FailuresBucket()+".>", "$KV."+n.FloorsBucket()+".>")
		// Enqueue compensation commands, and change them for operators.
		add("$KV."+n.CommandsBucket()+".*", n.prefix+".commands.>")
		// Notifications: rules, pending notifications, publishing to subjects, and acking the failures read.
		add("$KV."+n.RulesBucket()+".>", n.NotificationSubject(">"))
		for _, stream := range []string{failures, commands, checkpoints} {
			add("$JS.ACK."+stream+"."+NotifyDurable+".>", natsrights.LongAck(stream, NotifyDurable))
		}
		// Write webhook endpoints, and publish the results of test requests.
		add("$KV."+n.WebhooksBucket()+".>", n.AttemptSubject("*"))
	case RoleReceiver:
		stream := n.NotificationsStream()
		read(stream)
		list(stream)
		add("$JS.API.STREAM.INFO." + stream)
		ack(stream)
		return Permissions{Publish: publish, Subscribe: []string{n.InboxPrefix(r) + ".>", n.NotificationSubject(">")}}
	default:
		return Permissions{}
	}
	switch r {
	case RoleWebhook:
		add(hookstream.Of(n).SenderRights()...)
	case RoleAdmin:
		add(hookstream.Of(n).AdminRights()...)
		// Ask and answer the admin servers of other outboxes.
		add(n.AdminSubject(">"))
		return Permissions{Publish: publish, Subscribe: []string{n.InboxPrefix(r) + ".>", n.AdminSubject(">")}}
	}
	return Permissions{Publish: publish, Subscribe: []string{n.InboxPrefix(r) + ".>"}}
}

// PermissionError says that the server does not let this connection's user use a subject. It wraps
// [nats.ErrPermissionViolation].
type PermissionError struct {
	Subject   string
	Subscribe bool   // true if subscribing was denied, false if publishing was
	User      string // the user in the connection's URL, if any
	Inbox     bool   // the user may not receive replies, so every request fails
}

func (e *PermissionError) Error() string {
	user := "this NATS user"
	if e.User != "" {
		user = "NATS user " + e.User
	}
	switch {
	case e.Inbox:
		return fmt.Sprintf("mesh: %s may not receive replies on %s: set the inbox prefix that its permissions name", user, e.Subject)
	case e.Subscribe:
		return fmt.Sprintf("mesh: %s may not subscribe to %s: its permissions on the server do not allow it", user, e.Subject)
	}
	return fmt.Sprintf("mesh: %s may not publish to %s: its permissions on the server do not allow it", user, e.Subject)
}

func (e *PermissionError) Unwrap() error { return nats.ErrPermissionViolation }
