//go:build full

package hookqueue

// Announce tells the runner of a message, as a replica of the stream does.
func (r *Runner) Announce(queue string, seq uint64) { r.noteSequence(queue, seq) }

// Share has a bit for each shard in which the runner may start deliveries now.
func (r *Runner) Share() uint32 {
	if _, wait := r.queueState(""); wait > 0 {
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return uint32(r.shards)
}

const FreshFor = maxCopyAge
