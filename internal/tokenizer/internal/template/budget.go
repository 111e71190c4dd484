package template

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/ardanlabs/jinja"
)

// budget tracks how much work one rendering of a template may still do. Costs are measured in bytes read and written.
// They are floats so that multiplying them cannot overflow.
type budget struct {
	left     float64
	callCost float64
	legacy   bool  // true to render as lockstep 0.4 did; see Template.Legacy
	calls    int   // the current depth of nested calls
	err      error // the error for the first limit that was exceeded

	// These fields hold the operands of the operation that is about to run, so that the rewritten template can retrieve
	// them without evaluating them twice.
	receiver jinja.Value
	args     []jinja.Value
	named    keywords
}

type (
	keywords = map[string]jinja.Value
	function = func(args []jinja.Value, named keywords) (jinja.Value, error)
)

// functions returns the __guard_ functions that a rewritten template calls, and a replacement for Jinja's range that is
// charged to the budget.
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

// spend charges the cost of the operation op to the budget. It returns an error once any limit has been exceeded.
func (b *budget) spend(op string, cost float64) error {
	b.left -= cost + itemCost
	if !(b.left >= 0) && b.err == nil {
		b.err = fmt.Errorf("%w: it needs too much time or memory (stopped at %q). Look for a huge loop, a "+
			"huge value, or a value that contains itself", ErrLimit, op)
	}
	return b.err
}

// before implements __guard_before, a function that is inserted into templates in order to charge an operation to the
// budget before the operation runs. It receives a value, the name of the operation on that value, and the operation's
// own arguments. It returns the value, and saves the operation's arguments for __guard_arg.
func (b *budget) before(args []jinja.Value, named keywords) (jinja.Value, error) {
	value, op := args[0], args[1].AsString()
	b.args, b.named = args[2:], named
	err := b.spend(op, operation{op, value, b.args, named}.cost(b.left))
	if (op == "print" || op == "string") && err == nil && !(b.legacy && value.IsNone()) {
		value = printable(value)
	}
	// Clamp the slice bounds to the value's length, because the Jinja library iterates and allocates according to the
	// bounds.
	if op == "[:]" && err == nil {
		n := length(value) + 1
		for i, bound := range b.args {
			b.args[i] = jinja.NewInt(int64(min(max(number(bound), -n), n)))
		}
	}
	return value, err
}

// arg implements __guard_arg. It returns one of the arguments that the last call of __guard_before saved, selected by
// position or by name.
func (b *budget) arg(args []jinja.Value, _ keywords) (jinja.Value, error) {
	if args[0].IsString() {
		return b.named[args[0].AsString()], nil
	}
	return b.args[args[0].AsInt()], nil
}

// call implements __guard_call, which charges a function call to the budget and then makes the call. Its arguments are
// a name for error messages, the function, the receiver if the function is a method, and the function's own arguments.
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
		return jinja.None(), fmt.Errorf("the method %s must be called directly, and cannot be used as a value", method)
	case f.Name == "raise_exception", f.Name == "joiner", f.Name == "strftime_now":
		cost += operation{f.Name, jinja.None(), args, named}.cost(b.left)
	}
	defer func() { b.calls-- }()
	b.calls++
	if b.calls > maxCalls {
		b.err = cmp.Or(b.err, fmt.Errorf("%w: more than %d calls are nested, at %q; it may have an endless recursion", ErrLimit, maxCalls, name))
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
		// Charge the result twice. A macro has written this text once, and the caller will write it again.
		err = cmp.Or(err, b.spend(name, float64(2*shallowSize(result))))
	}
	return result, err
}

// loop implements __guard_loop, which charges a whole for loop to the budget in advance. Its arguments are the loop's
// items and the cost of one iteration. It returns the items.
func (b *budget) loop(args []jinja.Value, _ keywords) (jinja.Value, error) {
	return args[0], b.spend("for", float64(length(args[0])*float64(args[1].AsInt())))
}

// numbers implements Jinja's function range, and charges the resulting list to the budget before allocating it.
func (b *budget) numbers(args []jinja.Value, _ keywords) (jinja.Value, error) {
	bounds := [3]int64{0, 0, 1} // start, stop, step
	if len(args) == 1 {
		args = []jinja.Value{jinja.NewInt(0), args[0]}
	}
	valid := len(args) == 2 || len(args) == 3
	for i := 0; valid && i < len(args); i++ {
		valid = args[i].IsInt()
		if valid {
			bounds[i] = args[i].AsInt()
		}
	}
	if !valid || bounds[2] == 0 {
		return jinja.None(), errors.New("the template calls range with invalid arguments; it takes one to three integers, and the step must not be 0")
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
