package snapshot

// TypeFailures counts a subscription's failing events of one outbox, consumer and type.
type TypeFailures struct {
	Subscription, Source, Consumer, EventType string
	Retrying, Exhausted                       int
}

// ByType lists the failing events of the whole mesh, in no order. It omits those of consumers without an owner.
func (t *Tally) ByType() (list []TypeFailures) {
	for key, sum := range t.ofType {
		if key.subscription != "" {
			list = append(list, TypeFailures{key.subscription, key.source, key.consumer, key.eventType, sum.Count - sum.Exhausted, sum.Exhausted})
		}
	}
	return list
}
