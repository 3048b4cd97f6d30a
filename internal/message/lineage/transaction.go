package lineage

import (
	"maps"
	"reflect"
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

// txTraces holds a *TxTrace for each transaction that callers have begun themselves. It drops those of
// collected transactions whenever it has doubled, which is cheaper than a runtime cleanup for each.
var txTraces = struct {
	sync.Mutex
	of      map[weak.Pointer[byte]]*TxTrace
	sweepAt int
}{of: map[weak.Pointer[byte]]*TxTrace{}}

const minSweep = 1024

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
	key := weak.Make((*byte)(v.UnsafePointer()))
	txTraces.Lock()
	defer txTraces.Unlock()
	if len(txTraces.of) >= txTraces.sweepAt {
		maps.DeleteFunc(txTraces.of, func(tx weak.Pointer[byte], _ *TxTrace) bool { return tx.Value() == nil })
		txTraces.sweepAt = max(2*len(txTraces.of), minSweep)
	}
	trace := txTraces.of[key]
	if trace == nil {
		trace = new(TxTrace)
		txTraces.of[key] = trace
	}
	return trace
}
