package flow

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/travel"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/message/lineage"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
	"jetmesh/saga"
)

func (h *handler[S, Tx]) handle(ctx context.Context, own Tx, d mesh.Delivery[[]byte]) error {
	tx, err := flowstore.Open(h.Outbox, own)
	if err != nil {
		return err
	}
	switch original := d.Headers[flowstate.HeaderKeptType]; {
	case d.Type == flowstate.TypeFailover:
		return h.recheck(ctx, tx, d)
	case d.Type == flowstate.TypeKept && original == "":
		d.Note("looked for events that came before the flow")
		return tx.TakeKept(ctx, h.def.Name, d.AggregateID)
	case (d.Type == flowstate.TypeKept || d.Type == flowstate.TypeSkipped) &&
		slices.Contains([]string{"", flowstate.TypeKept, flowstate.TypeSkipped, flowstate.TypeFailover}, original):
		d.Note("dropped: it names no reply or awaited event")
		return nil
	}
	// Read the mesh's clock before the database's, so that an event never seems older than it is.
	meshNow := consume.CallOf(d.Call).Now()
	var row flowstore.Row
	var restored bool
	if d.Type == flowstate.TypeTimer {
		row, err = tx.LockID(ctx, d.AggregateID)
	} else {
		row, restored, err = tx.LockForMessage(ctx, h.def.Name, d.AggregateID)
	}
	switch {
	case errors.Is(err, flowstore.ErrNotFound) || err == nil && row.Definition != h.def.Name:
		if err := h.handleWithoutFlow(ctx, tx, d, meshNow); !errors.Is(err, errStartedMeanwhile) {
			return err
		}
		return h.handle(ctx, own, d)
	case err != nil:
		return err
	case d.Type == flowstate.TypeTimer && d.ID != row.TimerID:
		// Compare the event's id, not only the timer's number: after a failover that loses commits, numbers are used
		// again.
		return nil
	}
	ctx = lineage.OnBehalfOf(ctx, row.ID) // after a restore, another message may move the flow on
	a := ctx.Value(attemptKey{}).(*attempt)
	m := message(d, row.Now, meshNow)
	m.Failure = a.failure
	m.Permanent = a.permanent
	m.Restored = restored
	if recorded, err := h.recordEarlier(ctx, tx, d, &row, m); recorded || err != nil {
		return err
	}
	switch {
	case m.Type == flowstate.TypeTimer:
		m.Expected, m.Unwatched, err = tx.Gaps(ctx, &row.Flow)
		if err != nil {
			return err
		}
	case m.PublishedID == "":
	case !h.def.Concerns(m.Type, m.AggregateType):
		d.Note("no effect: the flow awaits this event for another type of aggregate")
	case row.OfOtherTenant(m):
		d.Note("no effect: the flow with this id belongs to another tenant; put the tenant into the id")
	case row.Precedes(m.CommittedBy):
		d.Note("no effect: the event is older than the flow")
	}
	result, err := h.next(ctx, tx, row.Flow, m)
	if err != nil {
		return err
	}
	if err := tx.Save(ctx, row, result); err != nil {
		if errors.As(err, new(*mesh.FieldError)) && len(result.Send) > 0 { // such as a request that is too large
			a.appWork = "send " + result.Send[0].To.Type
		}
		return err
	}
	warnOfDistantDeadline(ctx, &result.Flow)
	if result.Stalled {
		logStall(ctx, &result.Flow)
	}
	ctx = context.WithValue(ctx, callingFlowKey{}, &result.Flow)
	return h.call(mesh.WithTraceID(ctx, row.TraceID), own, a, result)
}

func logStall(ctx context.Context, f *flowstate.Flow) {
	entry := logging.From(ctx).Warn().Str("definition", f.Definition).Str("flow_id", f.ID).Str("trace_id", f.TraceID).
		Str("step", f.Step()).Str("problem", f.Problem).Str("error", f.Error)
	if f.Problem == flowstate.NewerData {
		entry.Msg("a flow waits for newer code")
	} else {
		entry.Msg("a flow has stalled")
	}
}

// next applies a message to a flow. Any message may leave it undone, so only the result tells whether to look for a gap in
// its events.
func (h *handler[S, Tx]) next(ctx context.Context, tx flowstore.Tx, f flowstate.Flow, m flowstate.Message) (flowstate.Result, error) {
	def := h.Definition.advised(ctx, *h.def)
	result := flowstate.Next(def, f, m)
	if result.Call != flowstate.Undone || m.Unwatched {
		return result, nil
	}
	unwatched, err := tx.Unwatched(ctx, &result.Flow)
	if err != nil || !unwatched {
		return result, err
	}
	m.Unwatched = true
	return flowstate.Next(def, f, m), nil
}

// call runs the runner's functions that a result asks for.
func (h *handler[S, Tx]) call(ctx context.Context, tx Tx, a *attempt, r flowstate.Result) (err error) {
	defer catch(&err)
	var end func(context.Context, Tx, Flow[S]) error
	switch {
	case r.Call == flowstate.Done && h.Done != nil:
		a.appWork = "Done"
		end = h.Done
	case r.Call == flowstate.Undone && h.Undone != nil:
		a.appWork = "Undone"
		end = h.Undone
	case len(r.Late) > 0:
		a.appWork = "Late"
	default:
		return nil
	}
	ofEvent := travel.Suffix(ctx)
	ctx = travel.Only(ctx, r.Flow.Headers)
	if suffix := travel.Suffix(ctx); suffix != ofEvent {
		conn, _, err := h.Outbox.Core().Open(tx)
		if err == nil {
			_, err = conn.Exec(ctx, action.SetSuffix, string(suffix))
		}
		if err != nil {
			return err
		}
	}
	if err := h.Outbox.Core().BeforeHandler(ctx, tx); err != nil {
		return err
	}
	f, err := view[S](&r.Flow)
	if err == nil && end != nil {
		err = end(ctx, tx, f)
	}
	for i := 0; err == nil && i < len(r.Late); i++ {
		a.appWork = "Late"
		l := r.Late[i]
		err = h.Late(ctx, tx, f, Late{Step: l.Step, Reason: LateReason(l.Reason), Event: mesh.Event{
			ID: l.Answer.ID, Type: l.Answer.Type, AggregateType: r.Flow.AggregateTypeOf(l), AggregateID: f.ID, ContentType: l.Answer.ContentType, Payload: l.Answer.Payload,
		}})
	}
	return err
}

// handleWithoutFlow handles an event whose flow does not exist. It keeps a recent awaited event, because the
// flow may start later. It drops any other event. For a successful reply it also stores a flagged record, so that an
// operator learns of the request's effect.
func (h *handler[S, Tx]) handleWithoutFlow(ctx context.Context, tx flowstore.Tx, d mesh.Delivery[[]byte], meshNow time.Time) error {
	now, err := tx.Now(ctx)
	if err != nil {
		return err
	}
	m := message(d, now, meshNow)
	if m.PublishedID != "" && now.Sub(m.CommittedBy) < flowstate.PurgeEvents && h.def.Concerns(m.Type, m.AggregateType) {
		d.Note("no flow of " + h.def.Name + " has this id yet: the event is kept for a day")
		return tx.Keep(ctx, h.def.Name, d.AggregateID, d.TraceID, m)
	}
	if key, err := saga.ParseKey(m.Key); err == nil {
		if _, err := h.recordLost(ctx, tx, flowstate.Flow{ID: key.Saga, TraceID: d.TraceID}, m); err != nil {
			return err
		}
	}
	if d.Type != flowstate.TypeTimer {
		d.Note("dropped: no flow of " + h.def.Name + " has this id")
	}
	return tx.CountDropped(ctx, h.def.Name, m.Type)
}

var errStartedMeanwhile = errors.New("flow: the flow has started meanwhile")

// recordEarlier records an answer to a lost or purged flow whose id another flow has now. The answer says nothing about that
// newer flow.
func (h *handler[S, Tx]) recordEarlier(ctx context.Context, tx flowstore.Tx, d mesh.Delivery[[]byte], newer *flowstore.Row, m flowstate.Message) (recorded bool, err error) {
	key, malformed := saga.ParseKey(m.Key)
	if malformed != nil || key.Saga == newer.ID {
		return false, nil
	}
	recorded, err = h.recordLost(ctx, tx, flowstate.Flow{ID: key.Saga, TraceID: d.TraceID}, m)
	if errors.Is(err, errStartedMeanwhile) { // the key's flow exists, with another id
		return false, nil
	}
	if recorded {
		d.Note("it answers an earlier flow with this id, which is lost or purged")
	}
	return recorded, err
}

// recordLost records a successful reply whose flow does not exist, or an undo whose flow a restore has lost. It creates the
// placeholder of [flowstate.Lost], or adds the message to an existing placeholder.
func (h *handler[S, Tx]) recordLost(ctx context.Context, tx flowstore.Tx, f flowstate.Flow, m flowstate.Message) (recorded bool, err error) {
	succeeded := m.Type == flowstate.TypeReplied && !m.Repeat
	if !succeeded && m.Type != flowstate.TypeUndone && !m.ForgottenUndo {
		return false, nil
	}
	m.Restored, err = tx.Restored(ctx, f.ID)
	if err != nil || m.Type == flowstate.TypeUndone && !m.Restored {
		return false, err
	}
	if first, err := tx.Insert(ctx, flowstate.Lost(h.def, f, m)); first || err != nil {
		return first, err
	}
	row, err := tx.Lock(ctx, h.def.Name, f.ID)
	if err == nil {
		return true, tx.Save(ctx, row, flowstate.Next(h.def, row.Flow, m))
	}
	if !errors.Is(err, flowstore.ErrNotFound) {
		return false, err
	}
	switch _, err := tx.Lock(ctx, h.def.Name, m.AggregateID); {
	case err == nil:
		return false, errStartedMeanwhile
	case errors.Is(err, flowstore.ErrNotFound): // the key belongs to a flow with another aggregate id
		return false, nil
	default:
		return false, err
	}
}

// recheck handles a relay's report of a failover, one page of flows at a time.
func (h *handler[S, Tx]) recheck(ctx context.Context, tx flowstore.Tx, d mesh.Delivery[[]byte]) error {
	var failover flowstate.Failover
	if json.Unmarshal(d.Data, &failover) != nil {
		d.Note("dropped: the payload is not a relay's report of a failover")
		return nil
	}
	meshNow := consume.CallOf(d.Call).Now()
	now, err := tx.Now(ctx)
	if err != nil {
		return err
	}
	ahead := now.Sub(meshNow)
	byDatabaseClock := flowstate.Failover{From: failover.From.Add(ahead - clockskew.Processes), To: failover.To.Add(ahead + clockskew.Processes), After: failover.After}
	if failover.After, err = tx.Recheck(ctx, h.def, byDatabaseClock); err != nil || failover.After == "" {
		return err
	}
	payload, err := json.Marshal(failover)
	if err != nil {
		return err
	}
	return tx.Write(ctx, mesh.Event{Consumer: d.Consumer, Type: d.Type, AggregateType: d.AggregateType, AggregateID: d.AggregateID, Payload: payload})
}

// message converts a delivery to a message for the flow. now and meshNow are the same moment, by the clock of the
// flows' database and by the mesh's clock.
//
// Decoding errors are ignored. A timer that does not decode gets the number 0, which no flow uses, and a refusal is
// valid without a reason.
func message(d mesh.Delivery[[]byte], now, meshNow time.Time) flowstate.Message {
	m := flowstate.Message{Now: now, Type: d.Type, EventID: d.ID, Key: d.Headers[flowstate.HeaderKey], Repeat: d.Headers[flowstate.HeaderRepeat] != "",
		AggregateType: d.AggregateType, AggregateID: d.AggregateID, Answer: flowstate.Answer{ContentType: d.ContentType, Payload: d.Data}}
	committedBy := func(stored time.Time) time.Time { return now.Add(min(stored.Sub(meshNow)+clockskew.Processes, 0)) }
	switch d.Type {
	case flowstate.TypeReplied, flowstate.TypeUndone:
	case flowstate.TypeTimer:
		var t flowstore.Timer
		_ = json.Unmarshal(d.Data, &t)
		m.Timer = t.Number
	case flowstate.TypeRefused, flowstate.TypeUndoRefused:
		var r Refusal
		_ = json.Unmarshal(d.Data, &r)
		m.Reason = r.Reason
		m.ForgottenUndo = d.Headers[flowstate.HeaderForgottenUndo] != ""
	case flowstate.TypeKept:
		m.Kept = true
		m.Tenant = d.Headers[flowstate.HeaderKeptTenant]
		m.Type = d.Headers[flowstate.HeaderKeptType]
		m.PublishedID = d.Headers[flowstate.HeaderKeptID]
		m.CommittedBy, _ = time.Parse(time.RFC3339Nano, d.Headers[flowstate.HeaderKeptTime])
	case flowstate.TypeSkipped:
		m.Skipped = true
		m.Type = d.Headers[flowstate.HeaderKeptType]
		if m.Type == flowstate.TypeReplied || m.Type == flowstate.TypeRefused {
			break
		}
		m.PublishedID = d.Headers[flowstate.HeaderKeptID]
		m.Tenant = d.Headers[flowstate.HeaderKeptTenant]
		kept, _ := time.Parse(time.RFC3339Nano, d.Headers[flowstate.HeaderKeptTime])
		m.CommittedBy = cmp.Or(kept, committedBy(d.Time)) // a report has the time at which its event entered the log
	default:
		m.PublishedID = d.PublishedID()
		m.Time = d.Time
		m.Tenant = tenant.Of(d.Headers)
		m.CommittedBy = committedBy(cmp.Or(d.LoggedAt, d.PublishedAt(), meshNow))
	}
	return m
}
