package saga

import (
	"errors"
	"fmt"
)

// A RuleError is a business rule that an aggregate breaks.
type RuleError struct {
	Code    string // stable: programs know it
	Field   string // that breaks it, where there is one
	Message string // for people
}

func (e *RuleError) Error() string {
	if e.Field != "" {
		return fmt.Sprintf("%s: %s", e.Field, e.Message)
	}
	return e.Message
}

// A Verdict is the result that a command would have.
type Verdict struct {
	Broken       []*RuleError // of all aggregates
	Requirements []any        // what would be asked of others, in order
}

// OK reports whether no rule is broken.
func (v Verdict) OK() bool { return len(v.Broken) == 0 }

// broken are the rules that err says are broken; pure is false if it says anything else, too.
func broken(err error) (rules []*RuleError, pure bool) {
	if err == nil {
		return nil, true
	}
	if rule, ok := err.(*RuleError); ok {
		return []*RuleError{rule}, true
	}
	switch e := err.(type) {
	case interface{ Unwrap() []error }:
		pure = true
		for _, one := range e.Unwrap() {
			r, p := broken(one)
			rules, pure = append(rules, r...), pure && p
		}
		return rules, pure && len(rules) > 0
	case interface{ Unwrap() error }:
		if inner := e.Unwrap(); inner != nil {
			return broken(inner)
		}
	}
	return nil, false
}

// findings gathers broken rules of several aggregates.
type findings []error

// add returns err if it is not about rules.
func (f *findings) add(err error) error {
	if err == nil {
		return nil
	}
	if _, pure := broken(err); !pure {
		return err
	}
	*f = append(*f, err)
	return nil
}

// err joins the findings; a single finding is returned unchanged.
func (f findings) err() error {
	if len(f) == 1 {
		return f[0]
	}
	return errors.Join(f...)
}

// RuleErrors are broken rules, in the order in which they were found.
type RuleErrors []*RuleError

// BrokenRules returns all broken rules in an error of [Execute] or [Unit.Commit], however they are wrapped or joined; nil if there
// are none.
func BrokenRules(err error) RuleErrors {
	if left, ok := errors.AsType[*CompensationError](err); ok {
		err = left.Cause
	}
	rules, _ := broken(err)
	return rules
}

// ByField returns the messages of each field, as the body of an HTTP 422 needs them. Rules without a field have the key "".
func (rules RuleErrors) ByField() map[string][]string {
	fields := map[string][]string{}
	for _, rule := range rules {
		fields[rule.Field] = append(fields[rule.Field], rule.Message)
	}
	return fields
}
