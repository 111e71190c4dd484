package language

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
)

// maxPythonDepth is the maximum nesting depth of lists and dicts in a Python literal.
const maxPythonDepth = 64

var pythonNumber = regexp.MustCompile(`^-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?`)

// fromPython converts a JSON string that holds a Python list literal to a JSON list. pandas writes lists to CSV and
// Excel files in that syntax. Other values are returned unchanged.
func fromPython(v value) value {
	if len(v) == 0 || v[0] != '"' {
		return v
	}
	text, _ := textOf(v)
	text = strings.TrimSpace(text)
	if !strings.HasPrefix(text, "[") || json.Valid([]byte(text)) {
		return v
	}

	p := &pythonParser{rest: text}
	if !p.value(0) || p.rest != "" {
		return v
	}
	return p.out.Bytes()
}

// pythonParser converts a Python literal to JSON. The field rest holds the remaining input, and the field out holds the
// JSON written so far. The parsing methods return false if the input is invalid.
type pythonParser struct {
	rest string
	out  bytes.Buffer
}

// accept skips white space, and then consumes the given word if it comes next. It reports whether the word was found.
func (p *pythonParser) accept(word string) (found bool) {
	p.rest, found = strings.CutPrefix(strings.TrimLeft(p.rest, " \t\r\n"), word)
	return found
}

func (p *pythonParser) value(depth int) bool {
	switch {
	case depth > maxPythonDepth:
		return false
	case p.accept("["):
		return p.list("]", depth)
	case p.accept("("):
		return p.list(")", depth)
	case p.accept("{"):
		return p.dict(depth)
	case p.accept("array("): // This is a NumPy array. Arrow passes nested lists to pandas as arrays.
		return p.value(depth+1) && (!p.accept(",") || p.accept("dtype=object")) && p.accept(")")
	}

	for _, word := range [...][2]string{{"True", "true"}, {"False", "false"}, {"None", "null"}, {"nan", "null"}} {
		if p.accept(word[0]) {
			p.out.WriteString(word[1])
			return true
		}
	}
	if number := pythonNumber.FindString(p.rest); number != "" {
		p.out.WriteString(number)
		return p.accept(number)
	}
	return p.text()
}

func (p *pythonParser) list(end string, depth int) bool {
	p.out.WriteByte('[')
	defer p.out.WriteByte(']')
	return p.items(end, func() bool { return p.value(depth + 1) })
}

func (p *pythonParser) dict(depth int) bool {
	p.out.WriteByte('{')
	defer p.out.WriteByte('}')
	return p.items("}", func() bool {
		if !p.text() || !p.accept(":") {
			return false
		}
		p.out.WriteString(": ")
		return p.value(depth + 1)
	})
}

// items calls the given function for each element of a list or dict, until it reaches the given closing bracket. Commas
// are optional, because NumPy prints arrays without them.
func (p *pythonParser) items(end string, item func() bool) bool {
	for separator := ""; !p.accept(end); separator = ", " {
		p.out.WriteString(separator)
		if !item() {
			return false
		}
		p.accept(",")
	}
	return true
}

// text converts a Python string literal to a JSON string.
func (p *pythonParser) text() bool {
	quote := "'"
	if !p.accept(quote) {
		quote = `"`
		if !p.accept(quote) {
			return false
		}
	}

	var text strings.Builder
	for !strings.HasPrefix(p.rest, quote) {
		r, _, rest, err := strconv.UnquoteChar(p.rest, quote[0])
		if err != nil {
			return false
		}
		text.WriteRune(r) // In Python, an escape such as \xe9 is a character and not a byte.
		p.rest = rest
	}
	p.rest = p.rest[1:]

	encoder := json.NewEncoder(&p.out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text.String()) // Encoding a string cannot fail.
	p.out.Truncate(p.out.Len() - len("\n"))
	return true
}
