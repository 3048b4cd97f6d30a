package endpoints

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"jetmesh/mesh"
)

// Bounds against mistakes. CEL counts a step after it has run, so they would not hold against malice: only operators write transformations.
const (
	mostExpression = 4096    // characters
	mostCost       = 100_000 // CEL's count of steps
	mostResult     = 1 << 20 // bytes
	transformTime  = time.Second
)

var celEnv = sync.OnceValues(func() (*cel.Env, error) {
	return cel.NewEnv(
		cel.Variable("event", cel.MapType(cel.StringType, cel.DynType)), cel.Variable("data", cel.DynType),
		cel.OptionalTypes(), cel.CrossTypeNumericComparisons(true), cel.ParserExpressionSizeLimit(mostExpression), cel.ParserRecursionLimit(32),
		cel.ASTValidators(cel.ValidateComprehensionNestingLimit(3)),
	)
})

// sizeCost charges a call by the size of its operands. CEL does so only where it knows their types beforehand, and those of a payload it
// does not know: a string could be doubled again and again at a cost of 1.
type sizeCost struct{}

func (sizeCost) CallCost(function, _ string, args []ref.Val, _ ref.Val) *uint64 {
	if function == "matches" || function == "size" {
		return nil
	}
	cost := uint64(1)
	for _, arg := range args {
		if _, accumulator := arg.(traits.MutableLister); !accumulator { // of map() and filter(), to which only the other operand is added
			cost += weigh(arg, mostCost)
		}
	}
	return &cost
}

// weigh counts the elements of a value, and its text by 32 bytes, until the count exceeds most.
func weigh(v ref.Val, most uint64) (n uint64) {
	switch v := v.(type) {
	case types.String:
		return uint64(len(v)) / 32
	case types.Bytes:
		return uint64(len(v)) / 32
	case *types.Optional:
		return weigh(v.GetValue(), most)
	case traits.Iterable:
		for it := v.Iterator(); n <= most && it.HasNext() == types.True; {
			element := it.Next()
			if m, ok := v.(traits.Mapper); ok {
				element = m.Get(element)
			}
			n += 1 + weigh(element, most-n)
		}
	}
	return n
}

// compile returns nil for an empty expression.
func compile(expression string) (func(context.Context, *mesh.Event) ([]byte, error), error) {
	if expression == "" {
		return nil, nil
	}
	env, err := celEnv()
	if err != nil {
		return nil, err
	}
	ast, issues := env.Compile(expression)
	if issues.Err() != nil {
		first := issues.Errors()[0]
		return nil, fmt.Errorf("line %d, column %d: %s", first.Location.Line(), first.Location.Column()+1, first.Message)
	}
	program, err := env.Program(ast, cel.CostTracking(sizeCost{}), cel.CostLimit(mostCost), cel.InterruptCheckFrequency(100))
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, e *mesh.Event) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, transformTime)
		defer cancel()
		value, _, err := program.ContextEval(ctx, variablesOf(e))
		if err != nil {
			return nil, errors.Join(ctx.Err(), err)
		}
		if value == types.NullValue {
			return nil, nil
		}
		room := mostResult
		result, err := fromCEL(value, &room)
		if err != nil {
			return nil, err
		}
		body, err := json.Marshal(result)
		if len(body) > mostResult {
			return nil, errLargeResult
		}
		return body, err
	}, nil
}

// variablesOf holds no more of an event than a request would. data is the payload's bytes if it is not JSON.
func variablesOf(e *mesh.Event) map[string]any {
	var data any = e.Payload
	if json.Valid(e.Payload) {
		decoder := json.NewDecoder(bytes.NewReader(e.Payload))
		decoder.UseNumber()
		_ = decoder.Decode(&data) // it is valid
	}
	return map[string]any{"data": withNumbers(data), "event": map[string]any{
		"id": e.ID, "type": e.Type, "aggregateType": e.AggregateType, "aggregateId": e.AggregateID, "time": e.Time, "tenant": e.Headers[TenantHeader],
	}}
}

// withNumbers keeps whole numbers whole: ids beyond 2^53 must not be rounded.
func withNumbers(v any) any {
	switch v := v.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n
		}
		if n, err := strconv.ParseUint(v.String(), 10, 64); err == nil {
			return n
		}
		f, _ := v.Float64() // infinite if it is too large, which no result can hold
		return f
	case []any:
		for i := range v {
			v[i] = withNumbers(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = withNumbers(v[key])
		}
	}
	return v
}

var errLargeResult = errors.New("the result is larger than 1 MiB")

// fromCEL returns a value for encoding/json. It counts down room as it goes: a small value may refer to the payload many times.
func fromCEL(v ref.Val, room *int) (_ any, err error) {
	if *room -= 2; *room < 0 {
		return nil, errLargeResult
	}
	switch v := v.(type) {
	case types.Null:
		return nil, nil
	case types.Bool, types.Int, types.Uint, types.Double, types.Timestamp:
	case types.String:
		*room -= len(v)
	case types.Bytes:
		*room -= len(v)
	case traits.Mapper:
		object := map[string]any{}
		for it := v.Iterator(); err == nil && it.HasNext() == types.True; {
			key := it.Next()
			name, ok := key.(types.String)
			if !ok {
				return nil, errors.New("the result has a key that is not a string")
			}
			*room -= len(name)
			object[string(name)], err = fromCEL(v.Get(key), room)
		}
		return object, err
	case traits.Lister:
		list := []any{}
		for it := v.Iterator(); err == nil && it.HasNext() == types.True; {
			var element any
			element, err = fromCEL(it.Next(), room)
			list = append(list, element)
		}
		return list, err
	default:
		return nil, fmt.Errorf("the result holds a %s, which JSON does not have", v.Type().TypeName())
	}
	return v.Value(), nil
}
