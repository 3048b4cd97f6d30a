package notify

import (
	"context"

	"jetmesh/internal/engine/sibling"
)

// A hideFunc masks the hidden fields of an outbox in a text. An empty source id stands for any outbox.
type hideFunc = func(source, text string) string

// HideFields makes messages leave out the values of hidden fields. The admin server calls it before [Notifier.Run]; it
// is not meant for direct use.
func (n *Notifier) HideFields(_ sibling.Key, current func(context.Context) func(source, text string) string) {
	n.hiddenFields = current
}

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
