package lasterror

import (
	"sync"
	"time"
)

// maxTaskPause ends the failures of a task that no longer runs.
const maxTaskPause = 3 * time.Minute

// Tasks holds the failures of work that runs too seldom for a [Streak], such as once a minute. It is safe for concurrent
// use, and its zero value is empty.
type Tasks struct{ failing sync.Map }

// Note records the result of one run. A success ends the task's failures.
func (t *Tasks) Note(task string, err error) {
	if err == nil {
		t.failing.Delete(task)
		return
	}
	next := failures{err: err, first: time.Now(), last: time.Now()}
	if f, ok := t.failing.Load(task); ok && time.Since(f.(failures).last) < maxTaskPause {
		next.first = f.(failures).first
	}
	t.failing.Store(task, next)
}

// End forgets all failures.
func (t *Tasks) End() { t.failing.Clear() }

// lasting returns the failures of the task that has failed for longest, or nil.
func (t *Tasks) lasting() (oldest *failures) {
	for _, value := range t.failing.Range {
		f := value.(failures)
		lasts := f.last.Sub(f.first) >= patience && time.Since(f.last) < maxTaskPause
		if lasts && (oldest == nil || f.first.Before(oldest.first)) {
			oldest = &f
		}
	}
	return oldest
}
