package saga

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
)

// A Registry maps each requirement type to its action. The zero value is an empty registry, ready to use. It is safe
// for concurrent use.
type Registry struct {
	mu     sync.RWMutex
	byCode map[string]*action
	byType map[reflect.Type]*action
}

// Register adds an action. It fails if the code or the requirement type is already registered, if a required function
// is missing, or if the types do not survive a JSON round trip.
func Register[A, R, T any](reg *Registry, act Action[A, R, T]) error {
	if reg == nil {
		return errors.New("saga: register an action: the Registry is nil; use new(saga.Registry)")
	}
	e, err := act.erase(false)
	if err == nil {
		err = reg.add(e)
	}
	if err != nil {
		return fmt.Errorf("saga: %w", err)
	}
	return nil
}

func (list Actions) registry() (*Registry, error) {
	reg := new(Registry)
	var errs []error
	for i, act := range list {
		if act == nil {
			errs = append(errs, fmt.Errorf("action %d of Actions is nil", i+1))
			continue
		}
		e, err := act.erase(true)
		if err == nil {
			err = reg.add(e)
		}
		errs = append(errs, err)
	}
	return reg, errors.Join(errs...)
}

func (reg *Registry) add(e *action) error {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if _, taken := reg.byCode[e.code]; taken {
		return fmt.Errorf("register action %q: the code is taken", e.code)
	}
	if other, taken := reg.byType[e.requirementType]; taken {
		return fmt.Errorf("register action %q: action %q fulfils requirements of type %v already", e.code, other.code, e.requirementType)
	}
	if reg.byCode == nil {
		reg.byCode = map[string]*action{}
		reg.byType = map[reflect.Type]*action{}
	}
	reg.byCode[e.code] = e
	reg.byType[e.requirementType] = e
	return nil
}

// MustRegister is like [Register] but panics on an error. Use it at program start.
func MustRegister[A, R, T any](reg *Registry, act Action[A, R, T]) {
	if err := Register(reg, act); err != nil {
		panic(err)
	}
}

// Codes returns the codes of the registered actions, sorted.
func (reg *Registry) Codes() []string {
	if reg == nil {
		return []string{}
	}
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	codes := slices.Sorted(maps.Keys(reg.byCode))
	if codes == nil {
		codes = []string{}
	}
	return codes
}

func (reg *Registry) findByCode(code string) *action {
	if reg == nil {
		return nil
	}
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	return reg.byCode[code]
}

// resolve finds the action that fulfils a requirement of an aggregate.
func (reg *Registry) resolve(requirement, aggregate any) (*action, error) {
	t := reflect.TypeOf(requirement)
	var act *action
	if reg != nil {
		reg.mu.RLock()
		act = reg.byType[t]
		reg.mu.RUnlock()
	}
	if act == nil {
		return nil, fmt.Errorf("saga: no action is registered for requirements of type %v; add one to Config.Actions", t)
	}
	if a := reflect.TypeOf(aggregate); a == nil || !a.AssignableTo(act.aggregateType) {
		return nil, fmt.Errorf("saga: action %q is for aggregates of type %v, not %v", act.code, act.aggregateType, a)
	}
	return act, nil
}
