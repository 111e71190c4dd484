// Package template renders Jinja templates within a budget of time and memory.
//
// The Jinja library has no limits and no hooks, so a template is rewritten before it is compiled. Every
// operation whose cost depends on a value first shows its operands to the budget:
//
//	a * b                 (a|__guard_before('*', b) * __guard_arg(0))
//	x|join(s)             x|__guard_before('join', s)|join(__guard_arg(0))
//	f(x)                  __guard_call('f', f, none, x)
//	{% for m in all %}    {% for m in __guard_loop(all, cost of the body) %}
//
// The budget predicts how many bytes the operation reads and writes (cost.go), and refuses it before it
// runs. Each operand is still evaluated once, and in the same order. The budget counts no time, so a
// template is refused on every machine or on none.
package template

import (
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/ardanlabs/jinja"
)

// Limits of the source. With maxCalls they bound the stack.
const (
	maxSourceBytes = 128 << 10
	maxTagTokens   = 2000
	maxNesting     = 64 // of blocks, of expressions and of values
)

// Limits of one rendering. The input is the size of all values, and n the number of messages.
const (
	maxCalls = 64      // macros within each other
	maxRange = 100_000 // as in Jinja's sandbox
	// The budget is baseBudget + input × linearPasses + min(input × n × passesPerMessage, maxQuadratic) bytes.
	// Some templates of published models look at all messages for each message.
	baseBudget       = 32 << 20
	linearPasses     = 64
	passesPerMessage = 4
	maxQuadratic     = 1 << 30
	// The text has at most baseOutput + input × outputPasses bytes.
	baseOutput   = 1 << 20
	outputPasses = 16
)

// ErrLimit means that a template needs too much time or memory: use another one.
var ErrLimit = errors.New("exceeds its limits")

// Template is a compiled template. It is safe for concurrent use.
type Template struct {
	current, legacy program
	// Legacy renders as release 0.4 did: a null is not printed, map('upper') changes nothing, dictsort regards case,
	// and a tag trims white space beyond the tags next to it.
	Legacy bool
}

// program is a source as the library runs it.
type program struct {
	compiled *jinja.Template
	callCost float64 // of the largest macro
}

// Compile compiles a template. The library may panic, here and in Render.
func Compile(source string) (*Template, error) {
	if len(source) > maxSourceBytes {
		return nil, fmt.Errorf("has %d bytes; at most %d are supported", len(source), maxSourceBytes)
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

// separateTags puts a space before each tag that follows no text, and makes the tag trim it. The library trims
// the nearest text even if other tags are between, and would drop the space of "a {{ b }}{%- if c %}".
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

// Render returns the text for these values, which hold a number of messages.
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
	case b.err != nil: // the library drops errors in the bounds of a slice
		return "", b.err
	case len(text) > limit:
		return "", fmt.Errorf("%w: it writes %d bytes for this conversation, and may write %d", ErrLimit, len(text), limit)
	}
	return text, err
}
