package template

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/ardanlabs/jinja"
)

// budget is the state of one rendering. Costs are bytes, in floats so that products cannot overflow.
type budget struct {
	left     float64
	callCost float64
	legacy   bool  // see Template
	calls    int   // that have not returned
	err      error // the first limit that was exceeded

	// The operands of the operation that is about to run.
	receiver jinja.Value
	args     []jinja.Value
	named    keywords
}

type (
	keywords = map[string]jinja.Value
	function = func(args []jinja.Value, named keywords) (jinja.Value, error)
)

// functions returns what a rewritten template calls, and range.
func (b *budget) functions() map[string]jinja.Value {
	all := map[string]jinja.Value{"range": jinja.NewCallable("range", b.numbers)}
	for name, f := range map[string]function{
		"before": b.before, "arg": b.arg, "call": b.call, "loop": b.loop, "tojson": toJSON, "dictsort": b.dictSort, "mapUpper": b.mapUpper,
		"toCase": toCase, "hasCase": hasCase,
		"hold": func(args []jinja.Value, _ keywords) (jinja.Value, error) {
			b.receiver = args[0]
			return args[0], nil
		},
		"held": func([]jinja.Value, keywords) (jinja.Value, error) { return b.receiver, nil },
		"same": func(args []jinja.Value, _ keywords) (jinja.Value, error) { return args[0], nil },
		"unknown": func(args []jinja.Value, _ keywords) (jinja.Value, error) {
			return jinja.None(), fmt.Errorf("unknown filter %q", args[1].AsString())
		},
	} {
		all[prefix+name] = jinja.NewCallable(name, f)
	}
	return all
}

// spend pays for an operation, or returns why the rendering must end.
func (b *budget) spend(op string, cost float64) error {
	if b.left -= cost + itemCost; !(b.left >= 0) && b.err == nil {
		b.err = fmt.Errorf("%w: it needs too much time or memory, at %q; it may have a huge loop, a huge value or one that contains itself", ErrLimit, op)
	}
	return b.err
}

// before takes a value, the name of an operation on it, and the operation's arguments. It returns the value.
func (b *budget) before(args []jinja.Value, named keywords) (jinja.Value, error) {
	value, op := args[0], args[1].AsString()
	b.args, b.named = args[2:], named
	err := b.spend(op, operation{op, value, b.args, named}.cost(b.left))
	if (op == "print" || op == "string") && err == nil && !(b.legacy && value.IsNone()) {
		value = printable(value)
	}
	if op == "[:]" && err == nil { // the library counts through the bounds, and allocates for them
		n := length(value) + 1
		for i, bound := range b.args {
			b.args[i] = jinja.NewInt(int64(min(max(number(bound), -n), n)))
		}
	}
	return value, err
}

// arg returns an argument that before has seen, by position or name.
func (b *budget) arg(args []jinja.Value, _ keywords) (jinja.Value, error) {
	if args[0].IsString() {
		return b.named[args[0].AsString()], nil
	}
	return b.args[args[0].AsInt()], nil
}

// call takes a name for messages, a function, the value whose method it is, and its arguments.
func (b *budget) call(args []jinja.Value, named keywords) (jinja.Value, error) {
	name, receiver := args[0].AsString(), args[2]
	if !args[1].IsCallable() {
		return jinja.None(), fmt.Errorf("%s is not callable", name)
	}
	f, args := args[1].AsCallable(), args[3:]
	cost := b.callCost
	switch kind, method, _ := strings.Cut(f.Name, "."); {
	case kind == "str" && receiver.IsString(), kind == "list" && receiver.IsList(), kind == "dict" && method != "" && receiver.IsDict():
		cost = operation{f.Name, receiver, args, named}.cost(b.left)
	case kind == "str" && method != "", kind == "list" && method != "", kind == "dict" && method != "":
		return jinja.None(), fmt.Errorf("the method %s must be called where it is named", method)
	case f.Name == "raise_exception", f.Name == "joiner", f.Name == "strftime_now":
		cost += operation{f.Name, jinja.None(), args, named}.cost(b.left)
	}
	defer func() { b.calls-- }()
	if b.calls++; b.calls > maxCalls {
		b.err = cmp.Or(b.err, fmt.Errorf("%w: more than %d calls are within each other, at %q; it may have an endless recursion", ErrLimit, maxCalls, name))
	}
	if err := b.spend(name, cost); err != nil {
		return jinja.None(), err
	}
	run := f.Fn
	if strings.HasPrefix(f.Name, "str.") && caseMapping(f.Name) != nil {
		run, args = toCase, []jinja.Value{receiver, jinja.NewString(f.Name)}
	}
	result, err := run(args, named)
	if result.IsString() || strings.HasPrefix(f.Name, "dict.") && f.Name != "dict.get" {
		err = cmp.Or(err, b.spend(name, float64(2*shallowSize(result)))) // a macro has written it, and its caller will
	}
	return result, err
}

// loop takes the items of a loop and the cost of its body, and returns the items.
func (b *budget) loop(args []jinja.Value, _ keywords) (jinja.Value, error) {
	return args[0], b.spend("for", float64(length(args[0])*float64(args[1].AsInt())))
}

// numbers replaces the function range.
func (b *budget) numbers(args []jinja.Value, _ keywords) (jinja.Value, error) {
	bounds := [3]int64{0, 0, 1} // start, stop, step
	if len(args) == 1 {
		args = []jinja.Value{jinja.NewInt(0), args[0]}
	}
	valid := len(args) == 2 || len(args) == 3
	for i := 0; valid && i < len(args); i++ {
		if valid = args[i].IsInt(); valid {
			bounds[i] = args[i].AsInt()
		}
	}
	if !valid || bounds[2] == 0 {
		return jinja.None(), errors.New("range takes one to three integers, and a step other than 0")
	}
	n := max(math.Ceil((float64(bounds[1])-float64(bounds[0]))/float64(bounds[2])), 0)
	if n > maxRange {
		n = math.Inf(1)
	}
	if err := b.spend("range", float64(n*itemCost)); err != nil {
		return jinja.None(), err
	}
	items := make([]jinja.Value, int(n))
	for i := range items {
		items[i] = jinja.NewInt(bounds[0] + int64(i)*bounds[2])
	}
	return jinja.NewList(items), nil
}
