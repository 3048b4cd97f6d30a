//go:build full

package saga

// SetFaultPoint is for processes that a test kills in the middle of their work.
func SetFaultPoint(fn func(name string)) { faultPoint = fn }
