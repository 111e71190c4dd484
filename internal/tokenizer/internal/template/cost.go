package template

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/ardanlabs/jinja"
)

const (
	// itemCost is the cost in bytes of one element of a list or dict. It is also the base cost of any operation.
	itemCost = 32
	tagCost  = 8
)

// operation is one application of a Jinja operator, filter or method, together with its operands.
type operation struct {
	name  string
	value jinja.Value
	args  []jinja.Value
	named keywords
}

// cost estimates the number of bytes that the operation reads and writes, to within a small factor. It may stop
// counting once the estimate exceeds limit.
func (o operation) cost(limit float64) float64 {
	switch o.name {
	case "default", "d", "first", "last", "safe", "list.append":
		return 0
	case "length", "count":
		return textLength(o.value)
	case "list.pop", "list.insert":
		return length(o.value) + textLength(o.arg(0))
	}
	var args float64
	all := slices.AppendSeq(slices.Clip(o.args), maps.Values(o.named))
	for _, a := range all {
		args += size(a, limit-args)
	}
	switch o.name {
	case "[]", "dict.get":
		return textLength(o.value) + args
	case "[:]", "dict.pop", "dict.items", "dict.keys", "dict.values", "dict.update":
		return shallowSize(o.value) + args
	}
	value := size(o.value, limit)
	if value+args > limit {
		return value + args
	}
	return value + args + o.growth(value, args, all)
}

// growth returns the additional cost of an operation that does more work than a single pass over its operands. The two
// numbers are the size of the main operand and the total size of the operation's arguments.
func (o operation) growth(value, args float64, all []jinja.Value) float64 {
	var width float64 // the indentation width, for indent and tojson
	for _, a := range all {
		if o.name == "indent" || o.name == "tojson" {
			width = max(width, number(a))
		}
	}
	switch strings.TrimPrefix(o.name, "str.") {
	case "*":
		if o.value.IsString() {
			return float64(value * max(number(o.arg(0)), 0))
		}
	case "replace":
		return float64(occurrences(o.value, o.arg(0), value) * args)
	case "split":
		return float64(occurrences(o.value, o.arg(0), value) * itemCost)
	case "list", "fromjson", "from_json":
		return float64(textLength(o.value) * itemCost)
	case "indent":
		return float64(occurrences(o.value, jinja.NewString("\n"), value) * (width + itemCost))
	case "tojson":
		return float64((float64(value/itemCost) + 1) * (args + float64(width*maxNesting)))
	case "join", "select", "reject", "selectattr", "rejectattr", "map":
		return float64(length(o.value) * args)
	case "sort", "dictsort", "max", "min":
		return float64(length(o.value) * value)
	case "trim", "strip", "lstrip", "rstrip":
		return float64(value * args / itemCost)
	case "format":
		return o.formatGrowth(value)
	}
	return 0
}

// formatGrowth returns the additional cost of str.format. The Jinja library substitutes the arguments one after
// another, so it also fills in braces that earlier arguments have inserted.
func (o operation) formatGrowth(text float64) (cost float64) {
	brace := jinja.NewString("{")
	braces := occurrences(o.value, brace, text)
	for _, a := range o.args {
		n := size(a, math.Inf(1))
		text += float64(braces * n)
		braces *= occurrences(a, brace, n)
		cost += text
	}
	return cost
}

func (o operation) arg(i int) jinja.Value {
	if i >= len(o.args) {
		return jinja.None()
	}
	return o.args[i]
}

// occurrences returns the number of times that the second string occurs in the first, plus one. If either value is not
// a string, the occurrences cannot be counted, and it returns the given upper bound plus one.
func occurrences(text, part jinja.Value, bound float64) float64 {
	if !text.IsString() || !part.IsString() {
		return bound + 1
	}
	return float64(strings.Count(text.AsString(), part.AsString()) + 1)
}

// size returns the size in bytes of a value, including everything that it contains. It may stop counting once the size
// exceeds limit. The size is infinite for a value that is nested too deeply.
func size(v jinja.Value, limit float64) (total float64) {
	var add func(v jinja.Value, depth int)
	add = func(v jinja.Value, depth int) {
		total += shallowSize(v)
		switch {
		case depth > maxNesting:
			total = math.Inf(1)
		case v.IsList():
			for _, item := range v.AsList().Items {
				if total <= limit && !math.IsInf(total, 1) {
					add(item, depth+1)
				}
			}
		case v.IsDict():
			for key, item := range v.AsDict().Data {
				total += float64(len(key))
				if total <= limit && !math.IsInf(total, 1) {
					add(item, depth+1)
				}
			}
		case v.IsCallable():
			total += float64(len(v.AsCallable().Name))
		}
	}
	add(v, 0)
	return total
}

// shallowSize returns the size in bytes of a value, counting each element of a list or dict as itemCost regardless of
// its content.
func shallowSize(v jinja.Value) float64 {
	if v.IsString() {
		return length(v)
	}
	return float64(length(v) * itemCost)
}

// length returns the number of bytes in a string, or the number of items in a list or dict. It returns 0 for other
// values.
func length(v jinja.Value) float64 {
	switch {
	case v.IsList():
		return float64(v.AsList().Len())
	case v.IsDict():
		return float64(v.AsDict().Len())
	}
	return textLength(v)
}

func textLength(v jinja.Value) float64 {
	if !v.IsString() {
		return 0
	}
	return float64(len(v.AsString()))
}

// number converts a value to an integer in the same way as the Jinja library does when it needs an integer.
func number(v jinja.Value) float64 {
	var n int64
	switch {
	case v.IsInt():
		n = v.AsInt()
	case v.IsFloat() && math.IsNaN(v.AsFloat()):
	case v.IsFloat():
		return math.Trunc(v.AsFloat())
	case v.IsBool() && v.AsBool():
		n = 1
	case v.IsString():
		_, _ = fmt.Sscanf(v.AsString(), "%d", &n) // Ignore the error: text that is not a number counts as 0.
	}
	return float64(n)
}
