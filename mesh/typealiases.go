package mesh

import "jetmesh/mesh/meshtype"

// These names are defined in package meshtype, because the engine needs them too.

// Kinds of NATS users. See [meshtype.RoleRelay].
const (
	RoleRelay    = meshtype.RoleRelay
	RoleHandler  = meshtype.RoleHandler
	RoleWebhook  = meshtype.RoleWebhook
	RoleAdmin    = meshtype.RoleAdmin
	RoleReceiver = meshtype.RoleReceiver
)

// States of a [Record]. See [meshtype.RecordFailed].
const (
	RecordFailed     = meshtype.RecordFailed
	RecordDispatched = meshtype.RecordDispatched
	RecordSkipped    = meshtype.RecordSkipped
	RecordReplaying  = meshtype.RecordReplaying
	RecordStarted    = meshtype.RecordStarted
)

// Kinds of a [SubscriptionState].
const (
	KindOwner = meshtype.KindOwner
	KindQueue = meshtype.KindQueue
)

// States of a stream in a [StreamState]. See [meshtype.StreamCreated].
const (
	StreamCreated = meshtype.StreamCreated
	StreamExists  = meshtype.StreamExists
	StreamChanged = meshtype.StreamChanged
	StreamDiffers = meshtype.StreamDiffers
	StreamFailed  = meshtype.StreamFailed
)

// Errors returned by the methods of [Mesh]. Package meshtype documents each; see [meshtype.ErrConflict].
var (
	ErrConflict       = meshtype.ErrConflict
	ErrUnreadable     = meshtype.ErrUnreadable
	ErrNoDeadLetter   = meshtype.ErrNoDeadLetter
	ErrNoSubscription = meshtype.ErrNoSubscription
	ErrInUse          = meshtype.ErrInUse
)

// Names builds the names of a mesh's streams, buckets, subjects and durables. See [meshtype.Names].
type Names = meshtype.Names

// NewNames returns the names for a prefix of 1 to 32 characters of a-z and 0-9; "" means "mesh".
func NewNames(prefix string) (Names, error) { return meshtype.NewNames(prefix) }

// NotifyDurable is the durable through which the notifiers of a mesh read a bucket of failures.
const NotifyDurable = meshtype.NotifyDurable

// A Role is a kind of client of the NATS server, with a user of its own. See [meshtype.Role].
type Role = meshtype.Role

// Roles lists the roles that have a user in every mesh.
func Roles() []Role { return meshtype.Roles() }

// Permissions are the subjects that a user of the server may publish to and subscribe to. See [meshtype.Permissions].
type Permissions = meshtype.Permissions

// A Checkpoint is the stored position of a durable, in the KV bucket mesh-floors under the durable's name. See
// [meshtype.Checkpoint].
type Checkpoint = meshtype.Checkpoint

// A Rename records a former name of a subscription. See [meshtype.Rename].
type Rename = meshtype.Rename

// A DeadLetter is an event that a subscription has stopped retrying. See [meshtype.DeadLetter].
type DeadLetter = meshtype.DeadLetter

// A DeadFilter selects dead letters; fields that are set must all match. See [meshtype.DeadFilter].
type DeadFilter = meshtype.DeadFilter

// PermissionError says that the server does not let this connection's user use a subject. See
// [meshtype.PermissionError].
type PermissionError = meshtype.PermissionError

// An UnansweredError names durables that exist but whose settings cannot be read at the moment: their leader was lost
// and the next one is not elected yet, which takes some seconds. See [meshtype.UnansweredError].
type UnansweredError = meshtype.UnansweredError

// A ChangeError refuses a change of subscriptions because of their present state. See [meshtype.ChangeError].
type ChangeError = meshtype.ChangeError

// A Limit bounds the handlers of a subscription in all its processes together. Zero means no bound. Its fields are those
// of [meshtype.Limit]:
//
//   - Concurrency is how many handlers run at once.
//   - Rate is how many handlers start in the time Per, which is 1 s by default.
type Limit = meshtype.Limit

// Start is where a new tap begins; by default, an hour before its first start. Its fields are those of [meshtype.Start]:
//
//   - New starts with the events that are sent after the tap is created.
//   - Since starts with the events that were sent since that time.
type Start = meshtype.Start

// MaxPause bounds a pause, so that a forgotten pause ends by itself.
const MaxPause = meshtype.MaxPause

// Settings are the fields of a [Subscription] that are stored in its durable. See [meshtype.Settings].
type Settings = meshtype.Settings

// RefilterOptions of [Mesh.RefilterSubscription]. See [meshtype.RefilterOptions].
type RefilterOptions = meshtype.RefilterOptions

// RemoveOptions of [Mesh.RemoveSubscription]. See [meshtype.RemoveOptions].
type RemoveOptions = meshtype.RemoveOptions

// Ended says what [Mesh.EndSubscription] has deleted. See [meshtype.Ended].
type Ended = meshtype.Ended

// A Move gives consumers to another owner. See [meshtype.Move].
type Move = meshtype.Move

// Moved is the result of a [Move]. See [meshtype.Moved].
type Moved = meshtype.Moved

// A Record is the failure ledger's entry about one event at one subscription, in the KV bucket mesh-failures under
// <subscription>.<eventId>. See [meshtype.Record].
type Record = meshtype.Record

// An Attempt is one run of a handler as a [Record] and a [DeadLetter] keep it. See [meshtype.Attempt].
type Attempt = meshtype.Attempt

// A BlockedKey is an aggregate whose events wait behind a failed event in an ordered subscription. See
// [meshtype.BlockedKey].
type BlockedKey = meshtype.BlockedKey

// A SubscriptionState is a subscription as the server knows it, whether a process runs it or not. See
// [meshtype.SubscriptionState].
type SubscriptionState = meshtype.SubscriptionState

// A Durable is the server's state of one subscription: its position in the events stream. See [meshtype.Durable].
type Durable = meshtype.Durable

// A FairQueue describes the events that wait for their tenant's turn. See [meshtype.FairQueue].
type FairQueue = meshtype.FairQueue

// TenantEvents counts one tenant's waiting events. See [meshtype.TenantEvents].
type TenantEvents = meshtype.TenantEvents

// A Queue holds the events of a webhook endpoint. See [meshtype.Queue].
type Queue = meshtype.Queue

// A RecordFilter selects failure records; fields that are set must all match. See [meshtype.RecordFilter].
type RecordFilter = meshtype.RecordFilter

// A Summary is one group of the failure summary. See [meshtype.Summary].
type Summary = meshtype.Summary

// Freshness says how current a view's data is. See [meshtype.Freshness].
type Freshness = meshtype.Freshness

// Replays is the present state of the events or commands whose latest decision came from one job. See
// [meshtype.Replays].
type Replays = meshtype.Replays

// Topology is the size of a mesh's streams. See [meshtype.Topology].
type Topology = meshtype.Topology

// StreamState is the result of applying the topology to a stream, or to a bucket's stream KV_<bucket>. See
// [meshtype.StreamState].
type StreamState = meshtype.StreamState

// TopologyError names a stream that exists with another configuration than the mesh needs. See
// [meshtype.TopologyError].
type TopologyError = meshtype.TopologyError
