package subview

// NotWithdrawn is the warning for an operator who skips a subscriber's copy of a published event.
const NotWithdrawn = "A skip does not withdraw published events. A rebuild still runs them, and so does a new subscriber that starts in the past. " +
	"If they are wrong, publish a correcting event, or run `jetmesh erase` on each aggregate that has only wrong events."
