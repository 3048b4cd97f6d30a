package contracts

import (
	"slices"

	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/jsonx/shape"
)

// A topic in a file may be published, or written with For. So these checks give "cannot tell", and only with evidence.

const subscribeRemedy = ": if it should get them, make its handler with the topic's Subscriber"

// takesOnlyWritten reports whether a reader's consumer has never subscribed to its type, and no known writer names it.
func (c *check) takesOnlyWritten(r shape.Reader) bool {
	_, hasSubscribed := c.state.subscribed[route{r.Consumer, r.Type}]
	named := slices.ContainsFunc(c.writersOf(r), func(w writer) bool { return w.Consumer != "" })
	return r.From == shape.FromWritten && !r.Reply && !hasSubscribed && !named
}

// checkUnsubscribedReaders reports the file's readers of types that are published, and not written for them.
func (c *check) checkUnsubscribedReaders() {
	for _, r := range c.file.Readers {
		unwritten := c.state.publishedAt[r.Type].Sub(c.state.writtenAt[route{r.Consumer, r.Type}]) > topicwatch.WrittenWithin
		if unwritten && c.takesOnlyWritten(r) {
			c.addFinding(r, shape.CannotTell, "takes only written events, and gets none of the published ones"+subscribeRemedy)
		}
	}
}

// checkSwitchToTopics reports the readers that a writer leaves behind when it switches from writing to publishing.
func (c *check) checkSwitchToTopics() {
	for _, old := range slices.Concat(c.base.Writers, c.pushed.Writers) {
		isTopic := func(w shape.Writer) bool { return w.Type == old.Type && w.Consumer == "" }
		if old.Consumer == "" || !slices.ContainsFunc(c.file.Writers, isTopic) {
			continue
		}
		for _, r := range c.state.readersOf(old.Type) {
			subscribes := slices.ContainsFunc(versionsOf(r.Reader, c.file.Readers), c.willSubscribe)
			if old.Reaches(r.Reader) && c.takesOnlyWritten(r.Reader) && !subscribes {
				c.addFinding(r.Reader, shape.CannotTell, "takes only written events, and would get no published ones"+subscribeRemedy)
			}
		}
	}
}
