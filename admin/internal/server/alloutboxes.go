package server

// inAllOutboxes maps each operationId that accepts outbox=* to the route that answers for all outboxes.
func (h Handlers) inAllOutboxes() map[string]route {
	return map[string]route{}
}
