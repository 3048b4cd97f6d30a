package lineage

import "context"

// A failureHook is a node in a list of functions.
type failureHook struct {
	fn   func(error)
	next *failureHook
}

// OnFailure has fn called with the error of the handler that got ctx, if it returns one. With the context of a whole batch,
// fn hears of each event that fails. Outside a handler it does nothing.
func OnFailure(ctx context.Context, fn func(error)) {
	if b := BatchOf(ctx); b != nil {
		for _, event := range b.events {
			OnFailure(event, fn)
		}
		return
	}
	c, inHandler := ctx.Value(causeKey{}).(*handlerContext)
	if !inHandler {
		return
	}
	hook := &failureHook{fn, c.hooks.Load()}
	for !c.hooks.CompareAndSwap(hook.next, hook) {
		hook.next = c.hooks.Load()
	}
}

// Returned tells the functions of [OnFailure] what the handler that got ctx has returned.
func Returned(ctx context.Context, err error) {
	if err == nil {
		return
	}
	if c, inHandler := ctx.Value(causeKey{}).(*handlerContext); inHandler {
		for hook := c.hooks.Swap(nil); hook != nil; hook = hook.next {
			hook.fn(err)
		}
	}
}
