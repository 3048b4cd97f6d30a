package mesh

// Tap makes a subscriber that gets another subscriber's events, under a name of its own: for analytics, a cache or a
// partner. Taps of one name are merged, so one tap may listen to many subscribers:
//
//	mesh.Tap("analytics", mesh.Handle(OrderPlaced.For("orders"), count))
//
// The relay gives the tap a copy of each event whose type it handles, from its [Start] on. So a tap has its own rows,
// retries and settings, and its outcome does not change the original's state. Operators find the copies under the
// consumer analytics-on-orders. The handler gets the original's consumer, id, key and sequence. An event's own
// MaxAttempts does not apply to its copies.
//
// If a consumer has taps and no owner, its written events count as handled. An owner that starts later still gets those
// whose rows exist.
func Tap(name string, s Subscription) Subscription {
	s.Name = name
	s.Binding.Tap = name
	return s
}
