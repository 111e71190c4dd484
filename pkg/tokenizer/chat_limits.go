package tokenizer

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strings"

	"github.com/ardanlabs/jinja"
)

// The Jinja library has no limits of its own, so a template is instrumented: every iteration, call
// and assignment reports to a budget.
const (
	maxTemplateBytes = 128 << 10 // bounds the recursion of the parser
	maxSteps         = 2_000_000
	callSteps        = 400      // the cost of calling a macro, which bounds recursion
	maxRange         = 100_000  // as in Jinja's sandbox
	maxValueBytes    = 64 << 20 // of a variable
	spendName        = "__spend"
)

var errRunaway = errors.New("does not finish within its limits; it may have an endless recursion or a huge loop. Use another template")

// instrument adds a call of budget.spend behind the tags that begin a loop or macro, or assign a
// variable. The new tag takes over the whitespace control of the old one.
func instrument(source string) (string, error) {
	if len(source) > maxTemplateBytes {
		return "", fmt.Errorf("has %d bytes; at most %d are supported", len(source), maxTemplateBytes)
	}
	const content = `(?:'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*"|[^'"])*?`
	tags := regexp.MustCompile(`(?s)\{#.*?#\}|\{\{` + content + `\}\}|\{%` + content + `%\}`)
	statement := regexp.MustCompile(`^\{%[-+]?\s*(?:(for)\b|(macro|call)\b|set\s+([\w.]+)\s*=)`)
	return tags.ReplaceAllStringFunc(source, func(tag string) string {
		m := statement.FindStringSubmatch(tag)
		if m == nil {
			return tag
		}
		args := "1, " + m[3]
		if m[1] != "" {
			args = "1"
		} else if m[2] != "" {
			args = fmt.Sprint(callSteps)
		}
		end := len(strings.TrimRight(tag[:len(tag)-len("%}")], "-+"))
		return fmt.Sprintf("%s %%}{%% set __spent = %s(%s) %s", tag[:end], spendName, args, tag[end:])
	}), nil
}

// budget counts the steps of one rendering.
type budget struct{ steps int64 }

// spend takes a number of steps and, optionally, a value that was assigned.
func (b *budget) spend(args []jinja.Value, _ map[string]jinja.Value) (jinja.Value, error) {
	b.steps += max(args[0].AsInt(), 1)
	v := args[len(args)-1]
	if b.steps > maxSteps || v.IsString() && len(v.AsString()) > maxValueBytes || v.IsList() && v.AsList().Len() > maxRange {
		return jinja.None(), errRunaway
	}
	return jinja.None(), nil
}

// numbers replaces the function range.
func (b *budget) numbers(args []jinja.Value, _ map[string]jinja.Value) (jinja.Value, error) {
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
	if b.steps += int64(min(n, maxSteps)); n > maxRange || b.steps > maxSteps {
		return jinja.None(), errRunaway
	}
	items := make([]jinja.Value, int(n))
	for i := range items {
		items[i] = jinja.NewInt(bounds[0] + int64(i)*bounds[2])
	}
	return jinja.NewList(items), nil
}
