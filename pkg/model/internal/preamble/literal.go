package preamble

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file converts JSON values to Jinja literals. JSON cannot simply be pasted into a template, because llama.cpp's
// Jinja has no null, no exponents in numbers, and no \u or \/ escapes.

// literal reads the next JSON value from d, and returns it as a Jinja expression. Objects keep their key order. d must
// have UseNumber set.
func (p *Preamble) literal(d *json.Decoder) (string, error) {
	token, err := d.Token()
	switch token := token.(type) {
	case string:
		return p.Quote(token), nil
	case bool:
		return strconv.FormatBool(token), nil
	case json.Number:
		return p.number(token), nil
	case json.Delim:
		return p.collection(d, token)
	}
	return "none", err
}

// collection reads the rest of a JSON list or object whose opening delimiter has already been read, and returns it as a
// Jinja expression.
func (p *Preamble) collection(d *json.Decoder, open json.Delim) (string, error) {
	var b strings.Builder
	for i := 0; d.More(); i++ {
		item, err := p.literal(d)
		switch {
		case err != nil:
			return "", err
		case open == '{' && i%2 == 1:
			b.WriteString(": ")
		case i > 0:
			b.WriteString(", ")
		}
		b.WriteString(item)
	}
	_, err := d.Token()
	if open == '[' {
		return "[" + b.String() + "]", err
	}
	return "{" + b.String() + " }", err // The space avoids "}}", which would end the Jinja expression.
}

// number returns n as a Jinja literal. It preserves the distinction between integers and floats, because templates
// print 1 and 1.0 differently.
func (p *Preamble) number(n json.Number) string {
	const minNormal = 0x1p-1022 // llama.cpp rejects floats that are smaller than this.
	if _, err := n.Int64(); err == nil {
		return string(n)
	}
	x, err := n.Float64()
	if err != nil || !strings.ContainsAny(string(n), ".eE") || x != 0 && max(x, -x) < minNormal {
		p.note("the template argument %s is out of range for llama.cpp, which gets it as a string", n)
		return p.Quote(string(n))
	}
	text := strconv.FormatFloat(x, 'f', -1, 64)
	if !strings.Contains(text, ".") {
		text += ".0"
	}
	return text
}

// Quote returns text as a Jinja string literal. It escapes quotes and backslashes, and also line breaks, which Jinja
// lexers would normalize.
func (p *Preamble) Quote(text string) string {
	if strings.Contains(text, "\x00") {
		p.note("llama.cpp ends a chat template at a NUL character, so %.40q is written without it", text)
	}
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`, "\n", `\n`, "\r", `\r`, "\x00", "").Replace(text) + "'"
}

var identifier = regexp.MustCompile(`^[A-Za-z_]\w*$`)

// isVariable reports whether name is a valid variable name in llama.cpp's templates.
func isVariable(name string) bool {
	return identifier.MatchString(name) && !slices.Contains([]string{"true", "false", "none", "True", "False", "None"}, name)
}
