package command

import "time"

const (
	// A command without a handler is offered to the executors again after a delay between these bounds. The delay grows
	// with the wait, so that many waiting commands do not keep the executors busy.
	minUnhandledDelay = time.Second
	maxUnhandledDelay = 30 * time.Second
	// maxUnhandledTypes bounds the types that a runner remembers. Beyond it the runner forgets them all.
	maxUnhandledTypes = 10_000
)

// An awaitsHandler error means that a command was not claimed, because an executor with its handler may yet take it.
type awaitsHandler struct{ delay time.Duration }

func (awaitsHandler) Error() string { return "command: no handler yet" }

// awaitHandler returns [awaitsHandler] while a due command, whose type has no handler here, may wait for one.
func (s *consumerRunner) awaitHandler(cmd *Command, now time.Time) error {
	limit := s.executor.cfg.AwaitHandler
	if limit == 0 {
		return nil
	}
	// A command may have been due for hours because no executor ran. That time does not count.
	waited := min(now.Sub(cmd.dueAt()), now.Sub(s.firstMet(cmd.Type, now)))
	if waited >= limit {
		return nil
	}
	return awaitsHandler{min(max(waited/4, minUnhandledDelay), maxUnhandledDelay, limit-waited)}
}

// firstMet returns when this runner first got a command of a type without a handler.
func (s *consumerRunner) firstMet(commandType string, now time.Time) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if first, met := s.unhandled[commandType]; met {
		return first
	}
	if len(s.unhandled) >= maxUnhandledTypes {
		clear(s.unhandled)
	}
	s.unhandled[commandType] = now
	s.log.Warn().Str("type", commandType).Dur("await_handler", s.executor.cfg.AwaitHandler).
		Msg("this executor has no handler for a command type: its commands fail unless another executor takes them in time")
	return now
}
