// Package template renders Jinja templates with limits on their time and memory use.
//
// The underlying Jinja library has no limits and no hooks, so a template is rewritten before it is compiled. Every
// operation whose cost depends on its operands is wrapped in a call that first passes those operands to a budget:
//
//	a * b                 (a|__guard_before('*', b) * __guard_arg(0))
//	x|join(s)             x|__guard_before('join', s)|join(__guard_arg(0))
//	f(x)                  __guard_call('f', f, none, x)
//	{% for m in all %}    {% for m in __guard_loop(all, cost of the body) %}
//
// The budget estimates how many bytes the operation will read and write (see cost.go). If that exceeds what is left,
// rendering fails before the operation runs. Each operand is still evaluated exactly once, in the original order. The
// budget does not measure elapsed time, so a template is rejected either on every machine or on none.
//
// The library differs from Python's Jinja in a few details. The operator ~ and the filters join and format print 2.0 as
// 2, and ~ and join drop null values. A division by zero gives 0 instead of an error. In contrast, {{ x }} and the
// filters string and tojson print values as Python does, except for infinity and NaN.
package template

import (
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/ardanlabs/jinja"
)

// These limits apply to a template's source. Together with maxCalls, they limit the depth of the stack.
const (
	maxSourceBytes = 128 << 10
	maxTagTokens   = 2000
	maxNesting     = 64 // the maximum depth of blocks, of expressions and of values
)

// These limits apply to one rendering of a template.
const (
	maxCalls = 64      // the maximum depth of nested macro calls
	maxRange = 100_000 // the maximum length of a range, as in Jinja's sandbox
	// These constants size the budget for bytes read and written. With input as the total size of all template
	// variables and n as the number of messages, the budget is:
	//
	//	baseBudget + input × linearPasses + min(input × n × passesPerMessage, maxQuadratic)
	//
	// The quadratic term is needed because the templates of some published models scan all messages for each message.
	baseBudget       = 32 << 20
	linearPasses     = 64
	passesPerMessage = 4
	maxQuadratic     = 1 << 30
	// The rendered text may have at most baseOutput bytes, plus outputPasses times the total size of all template
	// variables.
	baseOutput   = 1 << 20
	outputPasses = 16
)

// ErrLimit is returned if a template would take too much time or memory. The caller must use a different template.
var ErrLimit = errors.New("the template exceeds its limits")

// Template is a compiled template. It is safe for concurrent use.
type Template struct {
	current, legacy program
	// Legacy makes the template render as in lockstep 0.4: a null is not printed, map('upper') has no effect, dictsort
	// is case-sensitive, and a tag can trim whitespace beyond its neighboring tags.
	Legacy bool
}

// program is a template that has been rewritten with budget checks and compiled by the Jinja library.
type program struct {
	compiled *jinja.Template
	callCost float64 // the fixed cost of the most expensive macro
}

// Compile compiles a template. The Jinja library may panic, both here and in Render, so callers must recover.
func Compile(source string) (*Template, error) {
	if len(source) > maxSourceBytes {
		return nil, fmt.Errorf("the template has %d bytes, but at most %d are supported", len(source), maxSourceBytes)
	}
	legacy, err := compile(source)
	if err != nil {
		return nil, err
	}
	current, err := compile(separateTags(source))
	if err != nil {
		return nil, err
	}
	return &Template{current: current, legacy: legacy}, nil
}

func compile(source string) (program, error) {
	guarded, callCost, err := rewrite(source)
	if err != nil {
		return program{}, err
	}
	compiled, err := jinja.Compile(guarded)
	return program{compiled, float64(callCost)}, err
}

// separateTags works around a bug in the Jinja library's whitespace control. A tag such as "{%-" trims the nearest text
// even if other tags lie in between, so "a {{ b }}{%- if c %}" would lose the space after "a". To prevent that, each
// tag that does not directly follow text gets a space of its own to trim.
func separateTags(source string) string {
	var out strings.Builder
	done := 0
	for _, at := range tagPattern.FindAllStringIndex(source, -1) {
		if tag := source[at[0]:at[1]]; at[0] == done {
			out.WriteString(" " + tag[:2] + "-" + strings.TrimPrefix(tag[2:], "-"))
		} else {
			out.WriteString(source[done:at[1]])
		}
		done = at[1]
	}
	return out.String() + source[done:]
}

// Render renders the template with the given variables. The second argument is the number of chat messages among them.
// It determines how much work the rendering may do.
func (t *Template) Render(values map[string]jinja.Value, messages int) (string, error) {
	var input float64
	for _, v := range values {
		input += size(v, maxQuadratic)
	}
	p := t.current
	if t.Legacy {
		p = t.legacy
	}
	b := &budget{callCost: p.callCost, legacy: t.Legacy}
	b.left = baseBudget + float64(input*linearPasses) + min(input*float64(messages)*passesPerMessage, maxQuadratic)
	all := b.functions()
	maps.Copy(all, values)
	text, err := p.compiled.RenderValues(all)
	switch limit := baseOutput + int(input)*outputPasses; {
	case b.err != nil: // Check b.err even if err is nil, because the Jinja library discards errors in the bounds of a slice.
		return "", b.err
	case len(text) > limit:
		return "", fmt.Errorf("%w: it writes %d bytes for this conversation, but the limit is %d", ErrLimit, len(text), limit)
	}
	return text, err
}
