package endpoints

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/ext"
	"cel.dev/cel-go/interpreter"
)

// An exactNumber is a double that keeps its original JSON text. Operations return plain doubles, so only a number that
// is passed through unchanged keeps its text.
type exactNumber struct {
	types.Double
	text json.Number
}

// convertNumbers replaces the json.Numbers in a decoded payload. Integers become int64 or uint64, so that ids above
// 2^53 are not rounded; other numbers become exactNumbers.
func convertNumbers(v any) any {
	switch v := v.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n
		}
		if n, err := strconv.ParseUint(v.String(), 10, 64); err == nil {
			return n
		}
		f, _ := v.Float64() // a number that is too large becomes infinity
		return exactNumber{types.Double(f), v}
	case []any:
		for i := range v {
			v[i] = convertNumbers(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = convertNumbers(v[key])
		}
	}
	return v
}

// unwrapFunction is the CEL name of unwrapNumbers. The @ keeps user expressions from calling it.
const unwrapFunction = "@plain"

// unwrapNumbers replaces the exactNumbers in a value with plain doubles.
func unwrapNumbers(v ref.Val) ref.Val {
	switch v := v.(type) {
	case exactNumber:
		return v.Double
	case *types.Optional:
		if v.HasValue() {
			return types.OptionalOf(unwrapNumbers(v.GetValue()))
		}
	case traits.Mapper:
		entries := map[ref.Val]ref.Val{}
		for it := v.Iterator(); it.HasNext() == types.True; {
			key := it.Next()
			entries[key] = unwrapNumbers(v.Get(key))
		}
		return types.NewRefValMap(types.DefaultTypeAdapter, entries)
	case traits.Lister:
		var elements []ref.Val
		for it := v.Iterator(); it.HasNext() == types.True; {
			elements = append(elements, unwrapNumbers(it.Next()))
		}
		return types.NewRefValList(types.DefaultTypeAdapter, elements)
	}
	return v
}

// unwrapOperands inserts a call of unwrapFunction wherever CEL recognises a double by its Go type: in comparisons,
// indexes, map keys and rounding.
func unwrapOperands(tree *ast.AST) {
	factory, nextID := ast.NewExprFactory(), ast.MaxID(tree)
	unwrap := func(e ast.Expr) ast.Expr {
		if e.Kind() == ast.LiteralKind {
			return e
		}
		nextID++
		return factory.NewCall(nextID, unwrapFunction, e)
	}
	ast.PostOrderVisit(tree.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		if e.Kind() == ast.MapKind {
			entries := slices.Clone(e.AsMap().Entries())
			for i, entry := range entries {
				pair := entry.AsMapEntry()
				entries[i] = factory.NewMapEntry(entry.ID(), unwrap(pair.Key()), pair.Value(), pair.IsOptional())
			}
			e.SetKindCase(factory.NewMap(e.ID(), entries))
			return
		}
		call := e.AsCall() // other kinds of expression yield a call with an empty name
		args, from := slices.Clone(call.Args()), 0
		switch call.FunctionName() {
		case operators.Index, operators.OptIndex:
			from = 1
		case operators.Equals, operators.NotEquals, operators.In, operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals,
			overloads.TypeConvertDouble:
		case "round": // until it is checked, math.round(x) is a method of math
		default:
			return
		}
		for i := from; i < len(args); i++ {
			args[i] = unwrap(args[i])
		}
		if call.IsMemberFunction() {
			e.SetKindCase(factory.NewMemberCall(e.ID(), call.FunctionName(), call.Target(), args...))
		} else {
			e.SetKindCase(factory.NewCall(e.ID(), call.FunctionName(), args...))
		}
	}))
}

const roundFunction = "math.round"

// withRounding adds math.round, and nothing else, from CEL's math library. It takes whole numbers too, because a field
// may be 19.99 in one event and 20 in the next.
func withRounding(env *cel.Env) (*cel.Env, error) {
	library, err := cel.NewEnv(ext.Math())
	if err != nil {
		return nil, err
	}
	if env, err = cel.FunctionDecls(library.Functions()[roundFunction])(env); err != nil {
		return nil, err
	}
	unchanged := cel.UnaryBinding(func(v ref.Val) ref.Val { return v })
	return cel.Function(roundFunction,
		cel.Overload("math_round_int", []*cel.Type{cel.IntType}, cel.IntType, unchanged),
		cel.Overload("math_round_uint", []*cel.Type{cel.UintType}, cel.UintType, unchanged))(env)
}

// arithmetic maps CEL's arithmetic operators to their implementations. Each returns nil if its left operand does not
// support the operator.
var arithmetic = map[string]func(a, b ref.Val) ref.Val{
	operators.Add:      asOperator(traits.Adder.Add),
	operators.Subtract: asOperator(traits.Subtractor.Subtract),
	operators.Multiply: asOperator(traits.Multiplier.Multiply),
	operators.Divide:   asOperator(traits.Divider.Divide),
	operators.Modulo: func(a, b ref.Val) ref.Val {
		x, first := a.(types.Double)
		if y, second := b.(types.Double); first && second {
			return types.Double(math.Mod(float64(x), float64(y)))
		}
		return asOperator(traits.Modder.Modulo)(a, b)
	},
}

func asOperator[T any](operator func(T, ref.Val) ref.Val) func(a, b ref.Val) ref.Val {
	return func(a, b ref.Val) ref.Val {
		if receiver, ok := a.(T); ok {
			return operator(receiver, b)
		}
		return nil
	}
}

// mixedArithmetic is a CEL library that lets arithmetic mix int, uint and double. JSON has only one number type, so a
// field may be 10.5 in one event and 10 in the next.
type mixedArithmetic struct{}

func (mixedArithmetic) CompileOptions() []cel.EnvOption {
	anything := cel.TypeParamType("T")
	options := []cel.EnvOption{cel.Function(unwrapFunction, cel.Overload(unwrapFunction, []*cel.Type{anything}, anything, cel.UnaryBinding(unwrapNumbers)))}
	kinds := []*cel.Type{cel.IntType, cel.UintType, cel.DoubleType}
	for operator := range arithmetic {
		for _, a := range kinds {
			for _, b := range kinds {
				result := cel.DynType
				if a == cel.DoubleType || b == cel.DoubleType {
					result = cel.DoubleType
				}
				if a != b || a == cel.DoubleType && operator == operators.Modulo { // CEL already declares the other overloads
					options = append(options, cel.Function(operator, cel.Overload(fmt.Sprint(a, operator, b), []*cel.Type{a, b}, result)))
				}
			}
		}
	}
	return options
}

func (mixedArithmetic) ProgramOptions() []cel.ProgramOption {
	return []cel.ProgramOption{cel.CustomDecoratorV2(func(step interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
		call, ok := step.(interpreter.InterpretableCall)
		if ok && call.Function() == overloads.TypeConvertString {
			return interpreter.NewCall(call.ID(), call.Function(), call.OverloadID(), call.Args(), func(args ...ref.Val) ref.Val { return toString(args[0]) }), nil
		}
		if !ok || arithmetic[call.Function()] == nil {
			return step, nil
		}
		operator := arithmetic[call.Function()]
		return interpreter.NewCall(call.ID(), call.Function(), call.OverloadID(), call.Args(), func(args ...ref.Val) ref.Val {
			result := operator(toCommonType(args[0], args[1]))
			if err, failed := result.(*types.Err); result == nil || failed && err.Error() == "no such overload" {
				return types.NewErr("cannot be applied to %s and %s", args[0].Type().TypeName(), args[1].Type().TypeName())
			}
			return result
		}), nil
	})}
}

// toString replaces CEL's string(), which writes 1500000.5 as 1.5000005e+06.
func toString(v ref.Val) ref.Val {
	switch v := v.(type) {
	case exactNumber:
		text := v.text.String()
		if strings.ContainsAny(text, "eE") {
			return toString(v.Double)
		}
		if strings.Contains(text, ".") {
			text = strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
		}
		return types.String(text)
	case types.Double:
		return types.String(strconv.FormatFloat(float64(v), 'f', -1, 64))
	case types.Null, *types.Type: // they can be converted, but string() has no overload for them
		return types.NewErr("no such overload")
	}
	return v.ConvertToType(types.StringType)
}

// toCommonType converts two numbers to the same type. It returns other operands unchanged.
func toCommonType(a, b ref.Val) (ref.Val, ref.Val) {
	isNumber := func(v ref.Val) bool {
		return v.Type() == types.IntType || v.Type() == types.UintType || v.Type() == types.DoubleType
	}
	if !isNumber(a) || !isNumber(b) {
		return a, b
	}
	a = unwrapNumbers(a)
	b = unwrapNumbers(b)
	if a.Type() == b.Type() {
		return a, b
	}
	if a.Type() != types.DoubleType && b.Type() != types.DoubleType {
		for _, whole := range []ref.Type{types.IntType, types.UintType} {
			if x, y := a.ConvertToType(whole), b.ConvertToType(whole); !types.IsError(x) && !types.IsError(y) {
				return x, y
			}
		}
	}
	return a.ConvertToType(types.DoubleType), b.ConvertToType(types.DoubleType)
}

// truncationWarnings warns of the first division that would truncate if the payload holds integers, and of the first
// conversion that would truncate an inexact product.
func truncationWarnings(expression string) (warnings []string) {
	_, checked, err := parseAndCheck(expression)
	if err != nil {
		return nil
	}
	tree := checked.NativeRep()
	warn := func(matches ast.ExprMatcher, text string) {
		if found := ast.MatchDescendants(ast.NavigateAST(tree), matches); len(found) > 0 {
			warnings = append(warnings, fmt.Sprintf("transform, %s: %s", formatLocation(tree.SourceInfo().GetStartLocation(found[0].ID())), text))
		}
	}
	isDouble := func(e ast.Expr) bool { return tree.GetType(e.ID()).Kind() == types.DoubleKind }
	warn(func(e ast.NavigableExpr) bool {
		return e.AsCall().FunctionName() == operators.Divide && !slices.ContainsFunc(e.AsCall().Args(), isDouble)
	}, "/ drops the remainder of whole numbers, so 490 / 100 is 4. For 4.9, divide by 100.0 or by double(…)")
	warn(func(e ast.NavigableExpr) bool {
		if name := e.AsCall().FunctionName(); name != overloads.TypeConvertInt && name != overloads.TypeConvertUint {
			return false
		}
		operand := e.AsCall().Args()[0]
		mayHaveFraction := isDouble(operand) || tree.GetType(operand.ID()).Kind() == types.DynKind
		return operand.AsCall().FunctionName() == operators.Multiply && mayHaveFraction
	}, "int() drops the fraction of an inexact product, so int(19.99 * 100) is 1998. For 1999, write int(math.round(…))")
	return warnings
}
