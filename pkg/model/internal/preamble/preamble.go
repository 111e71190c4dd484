// Package preamble builds the system message and the template arguments of training into an exported chat template.
//
// lockstep supplies both when it builds a prompt, but other programs only render the template. An export therefore puts
// Jinja statements before the template's source. The statements use only the part of Jinja that both transformers and
// llama.cpp implement.
package preamble

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// Preamble collects the statements that precede a chat template. The zero value is empty.
type Preamble struct {
	// Forced makes the template arguments override the variables that the renderer passes. Otherwise they are defaults.
	Forced bool
	// Notes describes the values that could not be written exactly.
	Notes []string

	text strings.Builder
}

func (p *Preamble) note(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}

// Set assigns a Jinja expression to a template variable.
func (p *Preamble) Set(name, expression string) {
	statement := fmt.Sprintf("{%% set %s = %s %%}", name, expression)
	if !p.Forced {
		statement = fmt.Sprintf("{%% if %s is not defined %%}%s{%% endif %%}", name, statement)
	}
	p.text.WriteString(statement)
}

// SetArguments sets a template variable for each member of a JSON object, which may be "". It returns the members.
func (p *Preamble) SetArguments(object tokenizer.JSON) (map[string]json.RawMessage, error) {
	arguments := map[string]json.RawMessage{}
	if err := json.Unmarshal([]byte(cmp.Or(object, "{}")), &arguments); err != nil {
		return nil, fmt.Errorf("the arguments of the chat template are invalid: %w", err)
	}

	for _, name := range slices.Sorted(maps.Keys(arguments)) {
		if !isVariable(name) {
			continue
		}
		d := json.NewDecoder(bytes.NewReader(arguments[name]))
		d.UseNumber()
		value, err := p.literal(d)
		if err != nil {
			return nil, fmt.Errorf("the argument %s of the chat template: %w", name, err)
		}
		p.Set(name, value)
	}
	return arguments, nil
}

// AddSystem gives a system message to the conversations that have none. It does nothing if the message is "".
func (p *Preamble) AddSystem(message string) {
	if message != "" {
		fmt.Fprintf(&p.text, "{%% if messages and messages[0]['role'] != 'system' %%}"+
			"{%% set messages = [{'role': 'system', 'content': %s}] + messages %%}{%% endif %%}", p.Quote(message))
	}
}

// Before returns the statements, followed by the source of a template.
func (p *Preamble) Before(source string) string {
	if p.text.Len() == 0 {
		return source
	}
	// End with an expression, because Jinja would drop a line break that directly follows a statement.
	return p.text.String() + "{{ '' }}" + source
}
