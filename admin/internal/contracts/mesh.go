package contracts

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/peers"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/readers"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
)

// The reasons why a reader's shape is unknown. Each continues a sentence that begins with the reader's name.
const (
	reasonNotStored      = "runs in a process that has not stored its shapes"
	reasonStopped        = "has no running process, and no stored shapes"
	reasonMoved          = "has taken over a consumer, and has stored no shapes for it"
	reasonNoSubscription = "gets this type, but has no subscription: NATS may have lost it"
	reasonNoRoom         = "has shapes for which NATS had no room"
	reasonEndpoint       = "pass payloads on to receivers with unknown shapes"
	reasonHTTPOwner      = "is an HTTP owner"
)

// endpointsName stands for all webhook endpoints that are not owners. No subscription has this name.
const endpointsName = "webhook endpoints"

type reader struct {
	shape.Reader
	hash    string // the hash of the shape
	running bool
	pushed  bool                        // it is known only from a pushed file
	takes   func(eventType string) bool // for a reader of all types: which types it gets; nil means all
}

type writer struct {
	shape.Writer
	subscription, hash string // set if the writer is a flow or a participant
	service            string // set if the writer comes from a pushed file
}

type route struct{ consumer, eventType string }

// A state holds the readers and the known writers of the mesh.
type state struct {
	readers   map[string][]reader // by event type
	anyType   map[string][]reader // readers of all types, by consumer
	writers   map[string][]writer // by event type
	consumers map[string][]string // by event type: the consumers that are known to get it
	shapes    map[string]shape.Shape
	outboxes  []client.OutboxAnswer

	typedEndpoints     []reader          // webhook endpoints that list their types; they count even before such an event exists
	hasSubscription    map[string]bool   // the consumers that have or had a subscription
	flowsWithoutShapes map[string]string // by subscription: why it is unknown which replies a flow reads
	truncated          []string          // the outboxes that listed only some of their types

	subscriptions map[string]*meshtype.SubscriptionState // by name, removed ones too
	owners        map[string]*meshtype.SubscriptionState // by consumer; not the webhook endpoints
	taps          taps.All
	documents     map[string]*readers.Document
	running       map[string][]string // see readers.Running
	subscribed    map[route]bool      // false once an operator has unsubscribed the consumer
	stored        map[string]bool     // the types of which an outbox has events
	resettable    map[string]bool     // the consumers that run with OnReset
	services      []service

	publishedAt map[string]time.Time // by type: its newest published event
	writtenAt   map[route]time.Time  // the newest event in an outbox
}

// readState collects the mesh's readers and writers. It reads NATS for every request, because a cached reader could be
// one deploy behind.
func readState(ctx context.Context, d *handler.Deps) (*state, error) {
	var (
		subs       []meshtype.SubscriptionState
		standing   func(*meshtype.SubscriptionState) bool
		processes  []roster.Process
		documents  map[string]*readers.Document
		subscribed []subscribers.Subscriber
		hooks      []endpoints.Endpoint
		traffic    []peers.Answer
		tapped     taps.All
	)
	registry := engine.Of(d.Mesh).Registry
	err := bus.Together(
		func() (err error) { subs, err = engine.Of(d.Mesh).Registry.Subscriptions(ctx); return err },
		func() (err error) { standing, err = registry.Standing(ctx); return err },
		func() (err error) { processes, err = registry.Processes(ctx); return err },
		func() (err error) { documents, err = readers.All(ctx, registry.Checkpoints.Bucket); return err },
		func() (err error) { tapped, err = registry.Taps(ctx); return err },
		func() (err error) { hooks, err = d.Endpoints.List(ctx); return err },
		func() (err error) {
			subscribed, err = subscribers.Open(d.Mesh.JetStream(), d.Mesh.Names).All(ctx)
			_, err = subscribers.SplitUnreadable(err)
			return err
		},
		func() (err error) {
			if d.Peers != nil { // a caller that needs only shapes asks no outbox
				traffic, err = d.Peers.CallAll(ctx, peers.Request{Path: "/traffic"})
			}
			return err
		},
	)
	if err != nil {
		return nil, err
	}
	s := &state{
		readers: map[string][]reader{}, anyType: map[string][]reader{}, writers: map[string][]writer{},
		consumers: map[string][]string{}, shapes: map[string]shape.Shape{}, outboxes: []client.OutboxAnswer{},
		hasSubscription: map[string]bool{endpoints.TopicsConsumer: true}, flowsWithoutShapes: map[string]string{},
		subscriptions: map[string]*meshtype.SubscriptionState{}, owners: map[string]*meshtype.SubscriptionState{}, documents: documents, taps: tapped,
		subscribed: map[route]bool{}, stored: map[string]bool{}, resettable: map[string]bool{},
		publishedAt: map[string]time.Time{}, writtenAt: map[route]time.Time{},
	}
	infos := map[string][]roster.SubscriptionInfo{}
	running := readers.Running(processes)
	s.running = running
	for _, p := range processes {
		for _, info := range p.Subscriptions {
			infos[info.Name] = append(infos[info.Name], info)
			for _, consumer := range info.ReadModels {
				s.resettable[consumer] = true
			}
		}
	}
	ofEndpoints := s.addEndpoints(hooks)
	for i := range subs {
		sub := &subs[i]
		s.subscriptions[sub.Name] = sub
		for _, consumer := range sub.Consumers {
			s.hasSubscription[consumer] = true
		}
		if !standing(sub) || ofEndpoints[sub.Name] || endpoints.IsRouter(sub) {
			continue
		}
		for _, consumer := range sub.Consumers {
			s.owners[consumer] = sub
		}
		doc := documents[sub.Name]
		if doc == nil {
			doc = new(readers.Document)
		}
		versions := doc.ActiveVersions(running[sub.Name], d.Mesh.Now())
		for _, v := range versions {
			s.addVersion(sub, doc, v, slices.Contains(running[sub.Name], v.Hash))
		}
		for _, info := range infos[sub.Name] {
			if doc.Version(info.Readers) == nil {
				s.addProcess(sub, info)
			}
		}
		if len(versions)+len(infos[sub.Name]) == 0 {
			s.addUnknown(sub, reasonStopped, false)
		} else {
			s.addMoved(sub, versions, infos[sub.Name])
		}
	}
	for _, consumer := range slices.Sorted(maps.Keys(tapped)) {
		s.addTap(consumer)
	}
	for _, sub := range subscribed {
		for eventType, topic := range sub.Topics {
			s.subscribed[route{sub.Consumer, eventType}] = !topic.Removed
		}
		for _, eventType := range sub.Active() {
			s.addReceiver(sub.Consumer, eventType)
		}
	}
	for _, a := range traffic {
		s.addTraffic(a)
	}
	return s, nil
}

// addTap notes that a tap's source needs no owner. If NATS has lost the tap's subscription, it adds readers of unknown shape.
func (s *state) addTap(consumer string) {
	tap := s.taps[consumer]
	s.hasSubscription[tap.Source] = true
	if s.hasSubscription[consumer] || consumer == taps.RouterConsumer(tap.Source) {
		return
	}
	for eventType := range tap.Types {
		s.add(reader{Reader: shape.Reader{Type: eventType, Consumer: tap.Source, Subscription: "consumer " + consumer, Tap: true, Unknown: reasonNoSubscription}})
	}
}

// declared returns the name that readers have for a consumer. Those of a tap name its source.
func (s *state) declared(consumer string) string { return cmp.Or(s.taps[consumer].Source, consumer) }

func (s *state) addVersion(sub *meshtype.SubscriptionState, doc *readers.Document, v readers.Version, running bool) {
	if v.NoRoom {
		s.addUnknown(sub, reasonNoRoom, running)
	}
	own := map[route]bool{}
	for _, stored := range v.Readers {
		own[route{stored.Consumer, stored.Type}] = true
	}
	for _, stored := range v.Readers {
		if !stored.Reply && !slices.ContainsFunc(sub.Consumers, func(c string) bool { return s.declared(c) == stored.Consumer }) {
			continue // an operator has moved the consumer to another subscription
		}
		r := reader{Reader: stored.Reader, hash: stored.ShapeHash, running: running}
		r.Subscription = sub.Name
		r.Shape = s.shape(doc, r.hash)
		r.takes = func(eventType string) bool { return !own[route{stored.Consumer, eventType}] }
		s.add(r)
	}
	for _, stored := range v.Writers {
		w := writer{Writer: stored.Writer, subscription: sub.Name, hash: stored.ShapeHash}
		w.Shape = s.shape(doc, w.hash)
		if !slices.ContainsFunc(s.writers[w.Type], func(o writer) bool {
			return o.subscription == w.subscription && o.Consumer == w.Consumer && o.Reply == w.Reply && o.hash == w.hash
		}) {
			s.writers[w.Type] = append(s.writers[w.Type], w)
		}
		s.addRoute(w.Consumer, w.Type)
	}
}

// addMoved adds the consumers that an operator has moved to the subscription, and that none of its versions handles yet.
func (s *state) addMoved(sub *meshtype.SubscriptionState, versions []readers.Version, infos []roster.SubscriptionInfo) {
	for _, consumer := range sub.Consumers {
		stored := slices.ContainsFunc(versions, func(v readers.Version) bool {
			return v.NoRoom || slices.ContainsFunc(v.Readers, func(r readers.Reader) bool { return r.Consumer == s.declared(consumer) })
		})
		running := slices.ContainsFunc(infos, func(i roster.SubscriptionInfo) bool { return i.Routes[consumer] != nil })
		if !stored && !running && !isFlow(consumer) { // a flow may read nothing but replies
			s.add(s.unknownReader(sub, consumer, mesh.AnyType, reasonMoved, false))
		}
	}
}

func isFlow(consumer string) bool { return strings.HasPrefix(consumer, flowstate.Consumer("")) }

// addReceiver notes that a consumer subscribes to a type, or has events of that type. If the consumer has no
// subscription, it adds a reader of unknown shape. That happens after NATS has lost its store: Postgres still knows the
// consumer, but a service that is scaled to zero has not created its subscription again.
func (s *state) addReceiver(consumer, eventType string) {
	s.addRoute(consumer, eventType)
	if !s.hasSubscription[consumer] {
		s.add(reader{Reader: shape.Reader{Type: eventType, Consumer: consumer, Subscription: "consumer " + consumer, Unknown: reasonNoSubscription}})
	}
}

// shape decodes each shape once. A missing or corrupt shape is the zero value, which is unknown.
func (s *state) shape(doc *readers.Document, hash string) shape.Shape {
	decoded, known := s.shapes[hash]
	if !known && json.Unmarshal(doc.Shapes[hash], &decoded) == nil {
		s.shapes[hash] = decoded
	}
	return s.shapes[hash]
}

// addProcess adds the handlers of a process whose shapes are not stored.
func (s *state) addProcess(sub *meshtype.SubscriptionState, info roster.SubscriptionInfo) {
	for _, consumer := range sub.Consumers {
		for _, eventType := range info.Routes[consumer] {
			s.add(s.unknownReader(sub, consumer, eventType, reasonNotStored, true))
		}
	}
}

func (s *state) addUnknown(sub *meshtype.SubscriptionState, reason string, running bool) {
	for _, consumer := range sub.Consumers {
		s.add(s.unknownReader(sub, consumer, mesh.AnyType, reason, running))
	}
}

func (s *state) unknownReader(sub *meshtype.SubscriptionState, consumer, eventType, reason string, running bool) reader {
	return reader{running: running, Reader: shape.Reader{
		Type: eventType, Consumer: s.declared(consumer), Subscription: sub.Name, Tap: s.declared(consumer) != consumer, Unknown: reason,
	}}
}

func (s *state) addTraffic(a peers.Answer) {
	var t client.Traffic
	o := decodeAnswer(a, &t)
	s.outboxes = append(s.outboxes, o)
	for _, r := range t.Routes {
		s.addReceiver(r.Consumer, r.EventType)
		s.stored[r.EventType] = true
		if key := (route{r.Consumer, r.EventType}); r.LastAt.After(s.writtenAt[key]) {
			s.writtenAt[key] = r.LastAt
		}
	}
	for _, topic := range t.Topics {
		s.stored[topic.EventType] = true
		if topic.LastAt.After(s.publishedAt[topic.EventType]) {
			s.publishedAt[topic.EventType] = topic.LastAt
		}
	}
	if t.Truncated {
		s.truncated = append(s.truncated, o.Name)
	}
}

// decodeAnswer decodes an outbox's answer into body. The result says whether the outbox answered, and if not, why.
func decodeAnswer(a peers.Answer, body any) client.OutboxAnswer {
	o := a.Summary()
	if o.Answered && (a.Status != http.StatusOK || json.Unmarshal(a.Body, body) != nil) {
		o.Answered = false
		o.Reason = client.OutboxFailed
		o.Detail = "its answer cannot be read"
	}
	return o
}

func (s *state) add(r reader) {
	if isFlow(r.Consumer) && !r.Tap && slices.Contains([]string{reasonNotStored, reasonStopped, reasonNoRoom, reasonNoSubscription}, r.Unknown) {
		s.flowsWithoutShapes[r.Subscription] = r.Unknown
	}
	if r.Type == mesh.AnyType {
		s.anyType[r.Consumer] = append(s.anyType[r.Consumer], r)
		return
	}
	s.readers[r.Type] = append(s.readers[r.Type], r)
	s.addRoute(r.Consumer, r.Type)
}

func (s *state) addRoute(consumer, eventType string) {
	if !slices.Contains(s.consumers[eventType], consumer) {
		s.consumers[eventType] = append(s.consumers[eventType], consumer)
	}
}

// readersOf lists the readers of a type, without duplicates. It includes each reader of all types whose consumer gets
// this type.
func (s *state) readersOf(eventType string) []reader {
	all := slices.Clone(s.readers[eventType])
	for _, consumer := range s.consumers[eventType] {
		for _, r := range s.anyType[consumer] {
			r.Type = eventType
			if r.takes == nil || r.takes(eventType) {
				all = append(all, r)
			}
		}
	}
	for _, r := range s.typedEndpoints {
		r.Type = eventType
		if r.takes(eventType) {
			all = append(all, r)
		}
	}
	var list []reader
	index := map[identity]int{}
	for _, r := range all {
		if i, listed := index[r.identity()]; listed {
			list[i].running = list[i].running || r.running
			continue
		}
		index[r.identity()] = len(list)
		list = append(list, r)
	}
	return list
}

// An identity is a comparable key for a reader. It ignores whether the reader is running.
type identity struct {
	shape.Reader
	hash string
}

func (r reader) identity() identity {
	r.Shape = shape.Shape{}
	r.Reset = false
	return identity{r.Reader, r.hash}
}

func hashOf(r shape.Reader) string {
	if r.Shape.IsZero() {
		return ""
	}
	return r.Shape.Hash()
}
