package subscribers

// Published returns the set of event types that any outbox has ever published. It is nil if a report omits types.
func Published(reports []Report) map[string]bool {
	published := map[string]bool{}
	for _, r := range reports {
		if r.OmittedTypes > 0 {
			return nil
		}
		for eventType, t := range r.Types {
			if t.Published > 0 {
				published[eventType] = true
			}
		}
	}
	return published
}
