package saga

import (
	"errors"
	"fmt"
)

// A RuleError is a business rule that an aggregate breaks.
type RuleError struct {
	Code    string // a stable identifier for programs
	Field   string // the offending field, if any
	Message string // a human-readable description
}

func (e *RuleError) Error() string {
	if e.Field != "" {
		return fmt.Sprintf("%s: %s", e.Field, e.Message)
	}
	return e.Message
}

// A Verdict is the result of a dry run: what would happen if the work were executed.
type Verdict struct {
	Broken       []*RuleError // the broken rules of all aggregates
	Requirements []any        // the requirements that actions would be called for, in order
}

// OK reports whether no rule is broken.
func (v Verdict) OK() bool { return len(v.Broken) == 0 }

// findBrokenRules returns the RuleErrors in err's tree. pure is false if the tree also holds other errors.
func findBrokenRules(err error) (rules []*RuleError, pure bool) {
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
			r, p := findBrokenRules(one)
			rules = append(rules, r...)
			pure = pure && p
		}
		return rules, pure && len(rules) > 0
	case interface{ Unwrap() error }:
		if inner := e.Unwrap(); inner != nil {
			return findBrokenRules(inner)
		}
	}
	return nil, false
}

// A brokenRuleList collects the rule errors of several aggregates.
type brokenRuleList []error

// add appends err to the list if it consists only of RuleErrors. It returns any other error to the caller.
func (f *brokenRuleList) add(err error) error {
	if err == nil {
		return nil
	}
	if _, pure := findBrokenRules(err); !pure {
		return err
	}
	*f = append(*f, err)
	return nil
}

// err joins the collected errors. A single error is returned unchanged.
func (f brokenRuleList) err() error {
	if len(f) == 1 {
		return f[0]
	}
	return errors.Join(f...)
}

// RuleErrors are broken rules, in the order in which they were found.
type RuleErrors []*RuleError

// BrokenRules returns all broken rules in an error of [Execute] or [Unit.Commit], however they are wrapped or joined;
// nil if there are none.
func BrokenRules(err error) RuleErrors {
	if left, ok := errors.AsType[*CompensationError](err); ok {
		err = left.Cause
	}
	rules, _ := findBrokenRules(err)
	return rules
}

// ByField returns the messages of each field, as the body of an HTTP 422 needs them. Rules without a field have the key
// "".
func (rules RuleErrors) ByField() map[string][]string {
	fields := map[string][]string{}
	for _, rule := range rules {
		fields[rule.Field] = append(fields[rule.Field], rule.Message)
	}
	return fields
}
