package endpoints

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"jetmesh/mesh"
)

// These limits on a transformation catch mistakes, not attacks: CEL charges a step only after it has run. That suffices
// because only operators write transformations.
const (
	maxExpressionChars = 4096
	maxCost            = 100_000 // limit for one evaluation, in CEL cost units
	maxResultBytes     = 1 << 20
	transformTimeout   = time.Second
)

var celEnv = sync.OnceValues(func() (*cel.Env, error) {
	return cel.NewEnv(
		cel.Lib(mixedArithmetic{}), withRounding,
		cel.Variable("event", cel.MapType(cel.StringType, cel.DynType)), cel.Variable("data", cel.DynType),
		cel.OptionalTypes(), cel.CrossTypeNumericComparisons(true), cel.ParserExpressionSizeLimit(maxExpressionChars), cel.ParserRecursionLimit(32),
		cel.ASTValidators(cel.ValidateComprehensionNestingLimit(3)),
	)
})

// sizeCost charges a call by the size of its operands. CEL does that only if it knows their types at compile time,
// which it does not for a payload. Without sizeCost, each doubling of a string would cost only 1.
type sizeCost struct{}

func (sizeCost) CallCost(function, _ string, args []ref.Val, _ ref.Val) *uint64 {
	if function == "matches" || function == "size" {
		return nil
	}
	if function == unwrapFunction {
		return new(uint64(0)) // the call that uses the result is charged instead
	}
	cost := uint64(1)
	for _, arg := range args {
		if _, accumulator := arg.(traits.MutableLister); !accumulator { // map() and filter() only append to their accumulator
			cost += valueCost(arg, maxCost)
		}
	}
	return &cost
}

// valueCost returns the size of a value: 1 per element, and 1 per 32 bytes of text. It stops counting above limit.
func valueCost(v ref.Val, limit uint64) (n uint64) {
	switch v := v.(type) {
	case types.String:
		return uint64(len(v)) / 32
	case types.Bytes:
		return uint64(len(v)) / 32
	case *types.Optional:
		return valueCost(v.GetValue(), limit)
	case traits.Iterable:
		for it := v.Iterator(); n <= limit && it.HasNext() == types.True; {
			element := it.Next()
			if m, ok := v.(traits.Mapper); ok {
				element = m.Get(element)
			}
			n += 1 + valueCost(element, limit-n)
		}
	}
	return n
}

// compile turns a CEL expression into a TapConfig.Transform function. It returns nil for an empty expression.
func compile(expression string) (func(context.Context, *mesh.Event) ([]byte, error), error) {
	if expression == "" {
		return nil, nil
	}
	env, checked, err := parseAndCheck(expression)
	if err != nil {
		return nil, err
	}
	program, err := env.Program(checked, cel.CostTracking(sizeCost{}), cel.CostLimit(maxCost), cel.InterruptCheckFrequency(100))
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, e *mesh.Event) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, transformTimeout)
		defer cancel()
		value, _, err := program.ContextEval(ctx, variablesOf(e))
		if err != nil {
			return nil, errors.Join(ctx.Err(), withLocation(checked.NativeRep(), err))
		}
		if value == types.NullValue {
			return nil, nil
		}
		room := maxResultBytes
		result, err := fromCEL(value, &room)
		if err != nil {
			return nil, err
		}
		body, err := json.Marshal(result)
		if len(body) > maxResultBytes {
			return nil, errLargeResult
		}
		return body, err
	}, nil
}

// parseAndCheck parses an expression and checks its types.
func parseAndCheck(expression string) (*cel.Env, *cel.Ast, error) {
	env, err := celEnv()
	if err != nil {
		return nil, nil, err
	}
	tree, issues := env.Parse(expression)
	if issues.Err() == nil {
		unwrapOperands(tree.NativeRep())
		tree, issues = env.Check(tree)
	}
	if issues.Err() != nil {
		first := issues.Errors()[0]
		return nil, nil, fmt.Errorf("%s: %s", formatLocation(first.Location), first.Message)
	}
	return env, tree, nil
}

func formatLocation(l common.Location) string {
	return fmt.Sprintf("line %d, column %d", l.Line(), l.Column()+1)
}

// withLocation adds the line and column to an evaluation error, and the operator or function that failed.
func withLocation(tree *ast.AST, err error) error {
	failed, ok := errors.AsType[*types.Err](err)
	if !ok {
		return err
	}
	at := tree.SourceInfo().GetStartLocation(failed.NodeID())
	if at.Line() < 1 {
		return err
	}
	where := formatLocation(at)
	for _, call := range ast.MatchDescendants(ast.NavigateAST(tree), ast.KindMatcher(ast.CallKind)) {
		if call.ID() != failed.NodeID() {
			continue
		}
		name := call.AsCall().FunctionName()
		if symbol, isOperator := operators.FindReverse(name); isOperator {
			where += ": operator " + cmp.Or(symbol, strings.ReplaceAll(name, "_", ""))
		} else {
			where += ": function " + name
		}
	}
	return fmt.Errorf("%s: %w", where, err)
}

// variablesOf returns the CEL variables for an event. They expose no more than a webhook request would. If the payload
// is not JSON, data holds its bytes.
func variablesOf(e *mesh.Event) map[string]any {
	var data any = e.Payload
	if json.Valid(e.Payload) {
		decoder := json.NewDecoder(bytes.NewReader(e.Payload))
		decoder.UseNumber()
		_ = decoder.Decode(&data) // cannot fail: the JSON is valid
	}
	return map[string]any{"data": convertNumbers(data), "event": map[string]any{
		"id": e.ID, "type": e.Type, "aggregateType": e.AggregateType, "aggregateId": e.AggregateID, "time": e.Time, "tenant": e.Headers[TenantHeader],
	}}
}

var errLargeResult = errors.New("the result is larger than 1 MiB")

// fromCEL converts a CEL value for encoding/json. It subtracts the output size from room as it goes and fails early,
// because a small value may refer to the payload many times.
func fromCEL(v ref.Val, room *int) (_ any, err error) {
	*room -= 2
	if *room < 0 {
		return nil, errLargeResult
	}
	switch v := v.(type) {
	case exactNumber:
		*room -= len(v.text)
		return v.text, nil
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
