//go:build full

package command

import "context"

// SetFaultPoint is for processes that a test kills in the middle of their work.
func SetFaultPoint(fn func(name string)) { faultPoint = fn }

// AtWork is how many commands the executor has.
func (x *Executor) AtWork() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.executions)
}

// EndLease lets the lease of a running command end now.
func (c Commands) EndLease(ctx context.Context, id string) error {
	s := store{c.Mesh}
	cmd, revision, err := s.get(ctx, id)
	if err != nil || cmd.Status != StatusRunning {
		return err
	}
	cmd.LeaseUntil = now(c.Mesh)
	_, err = s.put(ctx, cmd, revision)
	return err
}
