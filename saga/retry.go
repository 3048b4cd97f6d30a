package saga

import (
	"fmt"
	"reflect"
	"runtime"
	"strings"
)

// noteChanges marks the aggregates that bring changes into the unit, because a failure drops those. It returns an error
// if the unit retries a work whose changes were dropped, and would save the aggregate without them.
func (u *Unit) noteChanges() (err error) {
	for _, e := range u.works {
		switch root := rootOf(e); {
		case root == nil:
		case len(root.events)+len(root.requirements) > 0:
			root.unfinished = e.identity()
		case root.unfinished != "" && root.unfinished == e.identity():
			err = fmt.Errorf("saga: the %T lost its requirements and events in an earlier try of this work: load it again, and repeat Require and Raise", e.aggregate())
		}
	}
	return err
}

// noteSuccess removes the marks of noteChanges.
func (u *Unit) noteSuccess() {
	for _, e := range u.works {
		if root := rootOf(e); root != nil && root.unfinished != "" && root.unfinished == e.identity() {
			root.unfinished = ""
		}
	}
}

// rootOf returns nil unless the work's aggregate embeds an [AggregateRoot].
func rootOf(e anyWork) *AggregateRoot {
	a, embeds := e.aggregate().(interface{ root() *AggregateRoot })
	if !embeds || isNil(a) {
		return nil
	}
	return a.root()
}

func (c *AggregateRoot) root() *AggregateRoot { return c }

// identity tells a retry from another work on the same aggregate, such as one that records the failure.
func (c *Command[A]) identity() string {
	if c.Name != "" {
		return c.Name
	}
	return sourceOf(c.Logic) + " " + sourceOf(c.Save)
}

// sourceOf returns where a function is written. Its address would not do, since inlining copies closures.
func sourceOf(fn any) string {
	f := runtime.FuncForPC(reflect.ValueOf(fn).Pointer())
	if f == nil {
		return ""
	}
	if strings.HasSuffix(f.Name(), "-fm") { // a method value has no position
		return f.Name()
	}
	return fmt.Sprint(f.FileLine(f.Entry()))
}
