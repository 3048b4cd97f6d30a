package flow

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"sync"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/jsonx/shape"
)

var dataShapes sync.Map // by reflect.Type

func dataShape[S any]() shape.Shape {
	t := reflect.TypeFor[S]()
	s, known := dataShapes.Load(t)
	if !known {
		s, _ = dataShapes.LoadOrStore(t, shape.OfStored(t))
	}
	return s.(shape.Shape)
}

// read implements flowstate.Definition.Read.
func (d Definition[S]) read(data json.RawMessage, blank []string) (json.RawMessage, []string, error) {
	return d.readIn(context.Background(), data, blank)
}

// readIn is read with a context for its advice.
func (d Definition[S]) readIn(ctx context.Context, data json.RawMessage, blank []string) (_ json.RawMessage, _ []string, err error) {
	defer catch(&err)
	drift := shape.DriftOf(dataShape[S](), data)
	renamed := drift.Renamed(blank)
	s, unreadable := decodeData[S](data)
	switch {
	case d.Convert != nil && (renamed != "" || unreadable != nil):
		data, err = d.convert(data, s)
		if err == nil {
			warnOfForgottenField[S](ctx, d.Name, drift, blank, data)
		}
	case renamed != "":
		return nil, nil, fmt.Errorf("the type of the flow's data %s: give the definition a Version and an Upgrade, or a Convert", renamed)
	case unreadable != nil || len(drift.Added(blank)) == 0:
		return data, blank, nil
	case drift.Surplus:
		// The data has an empty field that this type lacks, and lacks a field that this type has. So a field may have
		// been renamed while it was empty. Encode the data again to drop the old field, and rebuild the list of blank
		// fields below. If this version later fills in the new field, the other version finds its own field missing,
		// and so detects the rename.
		data, err = json.Marshal(&s)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("convert the flow's data: %w", err)
	}
	return data, blankFields[S](data, nil), nil
}

// blankFields implements flowstate.Definition.Blank.
func blankFields[S any](data json.RawMessage, known []string) []string {
	all := append(append([]string{}, known...), shape.DriftOf(dataShape[S](), data).Missing...)
	slices.Sort(all)
	return slices.Compact(all)
}

// ofData turns a function of the flow's data into a function of its JSON. It returns nil if fn is nil.
func ofData[S, T any](fn func(S) T) func(json.RawMessage) (T, error) {
	if fn == nil {
		return nil
	}
	return func(data json.RawMessage) (result T, err error) {
		defer catch(&err)
		s, err := decodeData[S](data)
		if err != nil {
			return result, err
		}
		return fn(s), nil
	}
}

func applier[S, A any](step string, fn func(*S, A), decode func(flowstate.Answer) (A, error)) func(json.RawMessage, flowstate.Answer) (json.RawMessage, error) {
	if fn == nil {
		return nil
	}
	return func(data json.RawMessage, a flowstate.Answer) (_ json.RawMessage, err error) {
		defer catch(&err)
		answer, err := decode(a)
		if err != nil {
			return nil, fmt.Errorf("decode the answer: %w", err)
		}
		data, s, err := changeData(data, func(s *S) { fn(s, answer) })
		if err == nil && a.Inspect != nil {
			a.Inspect(step, s)
		}
		return data, err
	}
}

// changeData applies fn to stored data, and returns the result as JSON and as a value.
func changeData[S any](data json.RawMessage, fn func(*S)) (json.RawMessage, *S, error) {
	s, err := decodeData[S](data)
	if err != nil {
		return nil, nil, err
	}
	known, err := json.Marshal(&s)
	if err != nil {
		return nil, nil, err
	}
	fn(&s)
	changed, err := json.Marshal(&s)
	if err != nil {
		return nil, nil, err
	}
	return keepUnknown[S](data, known, changed), &s, nil
}

func decodeData[S any](data json.RawMessage) (s S, err error) {
	if err = json.Unmarshal(data, &s); err != nil {
		err = fmt.Errorf("decode the flow's data: %w", err)
	}
	return s, err
}

// catch turns a panic of the application's code into an error, so that it counts as a failed attempt of the flow.
func catch(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("panic: %v", p)
	}
}
