package mesh

import "jetmesh/mesh/meshtype"

// Names are the names of a mesh on the wire. Subscriptions, relays and operators of
// one mesh must agree on them, and stored messages keep them for ever.
type Names = meshtype.Names

// NewNames checks the prefix: 1 to 32 of a-z and 0-9; "" means "mesh".
func NewNames(prefix string) (Names, error) { return meshtype.NewNames(prefix) }

// NotifyDurable is the durable through which the notifiers of a mesh read a bucket of failures.
const NotifyDurable = meshtype.NotifyDurable

// A Role is a kind of client of the NATS server, with a user of its own. [Names.Permissions] lists each role's permissions.
type Role = meshtype.Role

// publishes events and settles rows: jetmesh serve
const RoleRelay = meshtype.RoleRelay

// runs subscriptions and executes commands: the services
const RoleHandler = meshtype.RoleHandler

// runs subscriptions and knows the secrets of webhook endpoints: jetmesh serve
const RoleWebhook = meshtype.RoleWebhook

// makes the streams, and does what operators do: jetmesh topology, jetmesh subs
const RoleAdmin = meshtype.RoleAdmin

// RoleReceiver reads and acks the notifications that rules send to a subject. Its user is optional, so it is not among [Roles].
const RoleReceiver = meshtype.RoleReceiver

// Roles are those whose users every mesh has.
func Roles() []Role { return meshtype.Roles() }

// Permissions are the subjects that a user of the server may publish to and subscribe to. Everything
// else is denied to it.
type Permissions = meshtype.Permissions

// A Checkpoint is the stored position of a durable, in the KV bucket mesh-floors under the durable's name. A
// durable that was deleted, or that its server set back, goes on behind it instead of running
// everything again, as long as the stream is the same one. Events handled since the checkpoint run again.
type Checkpoint = meshtype.Checkpoint

// A Rename is an entry in a checkpoint's ledger: the name that the subscription had before.
type Rename = meshtype.Rename

// A Gap is a part of the events stream that was trimmed, or purged by hand, before a tap had
// handled it: nothing is held back for taps. It stays in the tap's checkpoint until it was refilled from the outbox.
//
// The relay announces each trim, whether the tap runs or not; the count is then an upper bound,
// since the tap may still get some of the messages. A lagging tap detects other purges when it runs and when it
// starts: of the messages that it last knew of, those neither delivered nor stored any more are lost. There a message
// that was delivered twice, or was just being delivered when the tap last looked, hides a lost one, and a message that
// was both published and purged while the tap did not run is not seen.
type Gap = meshtype.Gap

// Ahead is a tap's last known state of its pending messages.
type Ahead = meshtype.Ahead

// A DeadLetter is an event that its subscription has given up, as MESH_DEAD keeps it.
type DeadLetter = meshtype.DeadLetter

// A DeadFilter selects dead letters; fields that are set must all match.
type DeadFilter = meshtype.DeadFilter

// ErrConflict means that a record or document was changed concurrently. Read it again before deciding.
var ErrConflict = meshtype.ErrConflict

// ErrUnreadable means that a stored failure record does not decode, for example after a manual edit. Delete its key
// in the bucket, and the event's row alone counts.
var ErrUnreadable = meshtype.ErrUnreadable

// ErrNoDeadLetter: there is no dead letter of that number.
var ErrNoDeadLetter = meshtype.ErrNoDeadLetter

// ErrNoSubscription: the server knows none of that name.
var ErrNoSubscription = meshtype.ErrNoSubscription

// ErrInUse: a process consumes the subscription.
var ErrInUse = meshtype.ErrInUse

// PermissionError says that the server does not let this connection's user use a subject. It wraps
// [nats.ErrPermissionViolation].
type PermissionError = meshtype.PermissionError

// An UnansweredError names durables that exist but whose settings cannot be read at the moment: their leader was lost and the
// next one is not elected yet, which takes some seconds. It is never a reason to take them for deleted.
type UnansweredError = meshtype.UnansweredError

// A ChangeError refuses a change of subscriptions because of their present state.
type ChangeError = meshtype.ChangeError

// A Limit bounds the handlers of a subscription in all its processes together. Zero means no bound. An event that waits for the
// limit spends no attempt and none of its Timeout. While a process cannot reach NATS, it starts no handler.
type Limit = meshtype.Limit

// Start is where a tap begins when its durable is first made: with everything that the stream
// holds by default. Later it goes on from where it was.
type Start = meshtype.Start

// MaxPause bounds a pause, so that a forgotten pause ends by itself.
const MaxPause = meshtype.MaxPause

// Settings are those of a [Subscription] that its durable keeps. A zero field leaves the setting as it is.
type Settings = meshtype.Settings

// RefilterOptions of [Mesh.RefilterSubscription].
type RefilterOptions = meshtype.RefilterOptions

// RemoveOptions of [Mesh.RemoveSubscription].
type RemoveOptions = meshtype.RemoveOptions

// Ended says what [Mesh.EndSubscription] has deleted.
type Ended = meshtype.Ended

// A Move gives consumers to another owner. With all consumers it is a rename, or a merge if the other subscription exists; with some
// of them it is a split.
type Move = meshtype.Move

// Moved is the result of a [Move].
type Moved = meshtype.Moved

// waits for NextRetryAt, or is exhausted
const RecordFailed = meshtype.RecordFailed

// closed: a later attempt succeeded, or an operator said so
const RecordDispatched = meshtype.RecordDispatched

// an operator made it unnecessary
const RecordSkipped = meshtype.RecordSkipped

// an operator asked for another attempt, which has not ended
const RecordReplaying = meshtype.RecordReplaying

// never failed; a redelivery whose handler has not ended
const RecordStarted = meshtype.RecordStarted

// A Record is the failure ledger's entry about one event at one subscription, in the KV
// bucket mesh-failures under <subscription>.<eventId>. It exists only for events that failed, were
// delivered again, or were decided by an operator, and it decides; the outbox row follows it.
type Record = meshtype.Record

// An Attempt is one run of a handler as a [Record] and a [DeadLetter] keep it.
type Attempt = meshtype.Attempt

// A BlockedKey is an aggregate whose events wait, at an ordered subscription, until one of them
// succeeds, is exhausted, or is skipped by an operator.
type BlockedKey = meshtype.BlockedKey

// A SubscriptionState is a subscription as the server knows it, whether a process runs it or not.
type SubscriptionState = meshtype.SubscriptionState

// its outcome is the event's status
const KindOwner = meshtype.KindOwner

// listens beside the owner
const KindTap = meshtype.KindTap

// A Durable is the server's state of one subscription: its position in the events stream.
type Durable = meshtype.Durable

// A Queue is a tap without a durable, so that there can be many thousands. Its events are copies in the stream MESH_HOOKS, on a subject of
// its own: a copy that exists is still to be delivered. Failure records and dead letters are those of any tap. Package internal/engine/hookqueue
// stores and schedules the copies.
//
// This document is stored under queue.<name> in the bucket mesh-floors.
type Queue = meshtype.Queue

// A RecordFilter selects failure records; fields that are set must all match.
type RecordFilter = meshtype.RecordFilter

// A Summary is one group of the failure summary.
type Summary = meshtype.Summary

// Freshness says how current a view's data is.
type Freshness = meshtype.Freshness

// Replays is the present state of the events or commands whose latest decision came from one job.
type Replays = meshtype.Replays

// Topology is the size of a mesh's streams. Zero values mean the defaults.
type Topology = meshtype.Topology

// WebhookStreams are the sizes of MESH_HOOKS and MESH_WEBHOOK_FAILURES. Zero means the default, or the size that a stream has already.
type WebhookStreams = meshtype.WebhookStreams

// StreamState is the result of applying the topology to a stream, or to a bucket's stream KV_<bucket>.
type StreamState = meshtype.StreamState

// States of a stream after [Mesh.ApplyStreams].
const StreamCreated = meshtype.StreamCreated

// and is as it should be
const StreamExists = meshtype.StreamExists

// by [Mesh.ChangeStreams]; see the note
const StreamChanged = meshtype.StreamChanged

// see the error
const StreamDiffers = meshtype.StreamDiffers

// to be looked up, or created
const StreamFailed = meshtype.StreamFailed

// StreamSkipped is the state of an optional stream that this user or server cannot make; the note says why.
const StreamSkipped = meshtype.StreamSkipped

// TopologyError names a stream that exists with another configuration than the mesh
// needs. The mesh does not change it: correct the setting, or the stream.
type TopologyError = meshtype.TopologyError
