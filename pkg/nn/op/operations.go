package op

import (
	"fmt"
	"slices"
)

// Operand is a Value or a constant.
type Operand interface{ Value | float64 | int }

func apply(kind string, x Value, options ...Option) Value { return Layer(kind, []Value{x}, options...) }

// valuesOf converts operands to Values, turning each constant into a "values" layer. At least one operand must already
// be a Value, because that layer needs an input.
func valuesOf(kind string, operands ...any) []Value {
	i := slices.IndexFunc(operands, func(o any) bool { _, ok := o.(Value); return ok })
	if i < 0 {
		return []Value{{&node{err: fmt.Errorf("op: %s got only constants, %v; compute a constant result in Go instead", kind, operands)}}}
	}
	values := make([]Value, len(operands))
	for j, o := range operands {
		var ok bool
		values[j], ok = o.(Value)
		if !ok {
			values[j] = apply("values", operands[i].(Value), Option{"of", o})
		}
	}
	return values
}

func binary(kind string, a, b any, options ...Option) Value {
	_, isValue := a.(Value)
	if !isValue && (kind == "add" || kind == "multiply") {
		a, b = b, a
	}
	x, first := a.(Value)
	if _, second := b.(Value); first && !second {
		return apply(kind, x, Option{"value", b})
	}
	return Layer(kind, valuesOf(kind, a, b), options...)
}

// Add returns a + b.
func Add[A, B Operand](a A, b B) Value { return binary("add", a, b, Set("broadcast", true)) }

// Sub returns a - b.
func Sub[A, B Operand](a A, b B) Value { return binary("subtract", a, b) }

// Mul returns a * b.
func Mul[A, B Operand](a A, b B) Value { return binary("multiply", a, b) }

// Div returns a / b.
func Div[A, B Operand](a A, b B) Value { return binary("divide", a, b) }

// Maximum returns the larger of a and b.
func Maximum[A, B Operand](a A, b B) Value { return binary("maximum", a, b) }

// Minimum returns the smaller of a and b.
func Minimum[A, B Operand](a A, b B) Value { return binary("minimum", a, b) }

// Greater returns 1 where a > b, and 0 elsewhere.
func Greater[A, B Operand](a A, b B) Value { return binary("greater", a, b) }

// Equal returns 1 where a == b, and 0 elsewhere.
func Equal[A, B Operand](a A, b B) Value { return binary("equal", a, b) }

// Where selects between two operands, element by element. The result is taken from operand a if the condition is not 0,
// and from operand b otherwise.
func Where[A, B Operand](condition Value, a A, b B) Value {
	return Layer("where", valuesOf("where", condition, a, b))
}

// Neg returns -x.
func Neg(x Value) Value { return Mul(x, -1) }

// Abs returns |x|.
func Abs(x Value) Value { return apply("abs", x) }

// Exp returns e^x.
func Exp(x Value) Value { return apply("exp", x) }

// Log returns the natural logarithm.
func Log(x Value) Value { return apply("log", x) }

// Sqrt returns the square root.
func Sqrt(x Value) Value { return apply("sqrt", x) }

// Sin returns the sine.
func Sin(x Value) Value { return apply("sin", x) }

// Cos returns the cosine.
func Cos(x Value) Value { return apply("cos", x) }

// Erf returns the error function.
func Erf(x Value) Value { return apply("erf", x) }

// Floor rounds down to an integer.
func Floor(x Value) Value { return apply("floor", x) }

// ToNumbers returns the ids of tokens as numbers.
func ToNumbers(tokens Value) Value { return apply("to_numbers", tokens) }

// Pow raises x to a power between -64 and 64.
func Pow(x Value, exponent float64) Value { return apply("pow", x, Set("exponent", exponent)) }

// Clip limits x to a range.
func Clip(x Value, low, high float64) Value {
	return apply("clip", x, Set("min", low), Set("max", high))
}

// StopGradient returns x, and passes no gradient back.
func StopGradient(x Value) Value { return apply("stop_gradient", x) }

func reduce(kind string, x Value, axis int) Value {
	return apply("reduce", x, Set("kind", kind), Set("axis", axis))
}

// Sum returns the sum of x along an axis. Like all reductions, it keeps that axis with length 1.
func Sum(x Value, axis int) Value { return reduce("sum", x, axis) }

// Mean averages along an axis.
func Mean(x Value, axis int) Value { return reduce("mean", x, axis) }

// Max returns the largest element along an axis.
func Max(x Value, axis int) Value { return reduce("max", x, axis) }

// LogSumExp returns log(sum(exp(x))) along an axis, without overflow.
func LogSumExp(x Value, axis int) Value { return reduce("logsumexp", x, axis) }

// Gather selects elements from the last axis of x. index has the shape (…, m), and so does the result.
func Gather(x, index Value) Value { return Layer("gather", []Value{x, index}) }

// MatMul multiplies the matrices a (…, m, k) and b (…, k, n). With Set("transposed", true), b has the shape (…, n, k).
func MatMul(a, b Value, options ...Option) Value { return Layer("matmul", []Value{a, b}, options...) }

// Reshape returns x with a new shape. An entry of 0 keeps the length of that axis. One entry may be -1, and is then
// inferred from the others.
func Reshape(x Value, shape ...int) Value {
	return apply("reshape", x, Set("shape", slices.Clone(shape)))
}

// Flatten joins all axes into one.
func Flatten(x Value) Value { return apply("flatten", x) }

// Transpose swaps the two axes of x.
func Transpose(x Value) Value { return apply("transpose", x) }

// Permute reorders the axes: axis i of the result is axis order[i] of x.
func Permute(x Value, order ...int) Value {
	return apply("permute", x, Set("order", slices.Clone(order)))
}

// Expand broadcasts the axes of x that have length 1 to the given shape, which must have the same rank as x. An entry
// of 0 keeps the length of that axis.
func Expand(x Value, shape ...int) Value {
	return apply("expand", x, Set("shape", slices.Clone(shape)))
}

// Slice takes the elements in the range [start, end) along an axis. If end is 0, the range extends to the end of the
// axis.
func Slice(x Value, axis, start, end int) Value {
	return apply("slice", x, Set("axis", axis), Set("start", start), Set("end", end))
}

// Concat joins values along an axis.
func Concat(axis int, x ...Value) Value { return Layer("concat", x, Set("axis", axis)) }

// Constant returns a constant vector with the given elements. The first argument determines only whether there is one
// copy of the vector per record or one per sequence position. Its values are not read.
func Constant(like Value, elements ...float64) Value {
	return apply("values", like, Set("of", slices.Clone(elements)))
}

// Parameter returns a trained vector that is as long as the last axis of the first argument. The values of that
// argument are not read. The vector is initialized to 0. The options "shape", "initial" and "deviation" change its
// shape and its initialization.
func Parameter(like Value, options ...Option) Value { return apply("parameter", like, options...) }
