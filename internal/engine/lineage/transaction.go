package lineage

import (
	"reflect"
	"runtime"
	"sync"
	"sync/atomic"
	"weak"
)

// A TxTrace is the trace id that a transaction's events share if neither they nor their context have one. The first
// such event sets it, so that an OpenTelemetry provider can choose the id.
type TxTrace struct{ id atomic.Pointer[string] }

// ID returns the trace id, or "" before the first event.
func (t *TxTrace) ID() string {
	if id := t.id.Load(); id != nil {
		return *id
	}
	return ""
}

// Offer sets the trace id, unless it is set.
func (t *TxTrace) Offer(id string) { t.id.CompareAndSwap(nil, &id) }

// SharedTrace returns t. A transaction that embeds a *TxTrace spares [OfTx] its lookup.
func (t *TxTrace) SharedTrace() *TxTrace { return t }

// txTraces holds a *TxTrace for each transaction that callers have begun themselves, until it is garbage.
var txTraces sync.Map

// OfTx returns the trace of a transaction of any driver. A transaction that is not a pointer has no identity, and gets
// a new trace in each call.
func OfTx(tx any) *TxTrace {
	if own, ok := tx.(interface{ SharedTrace() *TxTrace }); ok {
		return own.SharedTrace()
	}
	v := reflect.ValueOf(tx)
	if v.Kind() != reflect.Pointer || v.IsNil() || v.Type().Elem().Size() == 0 {
		return new(TxTrace)
	}
	object := (*byte)(v.UnsafePointer())
	key := weak.Make(object)
	trace, known := txTraces.LoadOrStore(key, new(TxTrace))
	if !known {
		runtime.AddCleanup(object, txTraces.Delete, any(key))
	}
	return trace.(*TxTrace)
}
