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

// Bounds against mistakes. CEL counts a step after it has run, so they would not hold against malice: only operators write transformations.
const (
	mostExpression = 4096    // characters
	mostCost       = 100_000 // CEL's count of steps
	mostResult     = 1 << 20 // bytes
	transformTime  = time.Second
)

var celEnv = sync.OnceValues(func() (*cel.Env, error) {
	return cel.NewEnv(
		cel.Lib(numbers{}),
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
	if function == plainFunction {
		return new(uint64(0)) // the call that takes its result pays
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
	env, checked, err := check(expression)
	if err != nil {
		return nil, err
	}
	program, err := env.Program(checked, cel.CostTracking(sizeCost{}), cel.CostLimit(mostCost), cel.InterruptCheckFrequency(100))
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, e *mesh.Event) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, transformTime)
		defer cancel()
		value, _, err := program.ContextEval(ctx, variablesOf(e))
		if err != nil {
			return nil, errors.Join(ctx.Err(), located(checked.NativeRep(), err))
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

// check parses an expression and checks its types.
func check(expression string) (*cel.Env, *cel.Ast, error) {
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
		return nil, nil, fmt.Errorf("%s: %s", place(first.Location), first.Message)
	}
	return env, tree, nil
}

func place(l common.Location) string {
	return fmt.Sprintf("line %d, column %d", l.Line(), l.Column()+1)
}

// located adds the place of an evaluation error, and the operator or function there.
func located(tree *ast.AST, err error) error {
	failed, ok := errors.AsType[*types.Err](err)
	if !ok {
		return err
	}
	at := tree.SourceInfo().GetStartLocation(failed.NodeID())
	if at.Line() < 1 {
		return err
	}
	where := place(at)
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

var errLargeResult = errors.New("the result is larger than 1 MiB")

// fromCEL returns a value for encoding/json. It counts down room as it goes: a small value may refer to the payload many times.
func fromCEL(v ref.Val, room *int) (_ any, err error) {
	if *room -= 2; *room < 0 {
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
