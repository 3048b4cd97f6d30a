package event

// Sampled reports, at no cost, whether the event was written under a span that is recorded.
//
// Deprecated: use IsSampled of [Event.SpanContext].
func (e *Event) Sampled() bool {
	const flags = len("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-")
	if len(e.TraceParent) < flags+2 {
		return false
	}
	switch e.TraceParent[flags+1] { // "sampled" is the lowest bit of the trace flags
	case '1', '3', '5', '7', '9', 'b', 'd', 'f':
		return true
	}
	return false
}
