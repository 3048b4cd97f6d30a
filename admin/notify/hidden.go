package notify

import "context"

// A hideFunc masks the hidden fields of an outbox in a text. An empty source id stands for any outbox.
type hideFunc = func(source, text string) string

func (n *Notifier) hider(ctx context.Context) hideFunc {
	if n.hiddenFields == nil {
		return func(_, text string) string { return text }
	}
	return n.hiddenFields(ctx)
}

func (n *Notifier) withoutHidden(ctx context.Context, about Notification) Notification {
	if about.Source != SourceEndpointDisabled { // its message quotes no event
		about.ErrorMessage = n.hider(ctx)(about.OutboxID, about.ErrorMessage)
	}
	return about
}

func (f *findings) hideSamples(hide hideFunc) {
	source := ""
	if len(f.Sources) > 0 {
		source = f.Sources[0]
	}
	for i := range f.Problems {
		f.Problems[i].Sample = hide(source, f.Problems[i].Sample)
	}
}
