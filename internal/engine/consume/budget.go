package consume

// joinBudget adds the runner to its memory budget. leave releases all its bytes, including those of unacked messages.
func (r *runner) joinBudget() (leave func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.charging = true
	r.sub.Budget.Join()
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.sub.Budget.Leave(r.charged)
		r.charging, r.charged = false, 0
	}
}

// chargeLocked adds a delivery's message to the memory budget, or subtracts it if sign is -1.
func (r *runner) chargeLocked(d *delivery, sign int) {
	if !r.charging {
		return
	}
	var size int
	if d.ordered != nil {
		size = d.ordered.size
	} else {
		size = messageMemory(d.pulled.msg)
	}
	r.charged += sign * size
	r.sub.Budget.Add(sign * size)
	if sign < 0 {
		r.signalFreed()
	}
}

func (r *runner) withinBudgetLocked() bool {
	return r.sub.Budget == nil || r.sub.Budget.Allows(r.charged)
}

// mayPullLocked reports whether the budget allows another pull request. An ordered subscription must keep pulling to
// reach other aggregates, so it unloads message content instead; see [order.overBudgetLocked].
func (r *runner) mayPullLocked() bool {
	return r.order != nil || r.gate.paused.Load() || r.withinBudgetLocked()
}

// mayLoadLocked reports whether the budget allows another handler, which in an ordered subscription may have to read its message again.
func (r *runner) mayLoadLocked() bool { return r.order == nil || r.busy == 0 || r.withinBudgetLocked() }

// overBudgetLocked reports whether more bytes of waiting messages would exceed the budget.
func (o *order) overBudgetLocked(more int) bool {
	return o.r.sub.Budget != nil && o.lanes.loaded+more-o.r.charged > o.r.sub.Budget.RequestLimit()
}

// withinBudget fits a pull request to the budget. maxBytes is 0 for no limit.
func (p *puller) withinBudget(batch, maxBytes int) (int, int) {
	budget := p.r.sub.Budget
	switch {
	case budget == nil:
		return batch, maxBytes
	case p.oversized:
		return 1, 0
	case maxBytes == 0:
		return batch, budget.RequestLimit()
	}
	return batch, min(maxBytes, budget.RequestLimit())
}
