package llamacpp

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// JSON is not Jinja, least of all that of llama.cpp: it has no null, no exponents, and no escapes \u and \/.

// literal returns the next JSON value of a decoder with UseNumber as a Jinja expression. Objects keep their order.
func (f *File) literal(d *json.Decoder) (string, error) {
	token, err := d.Token()
	switch token := token.(type) {
	case string:
		return f.quote(token), nil
	case bool:
		return strconv.FormatBool(token), nil
	case json.Number:
		return f.number(token), nil
	case json.Delim:
		return f.collection(d, token)
	}
	return "none", err
}

// collection returns the list or the object that open has begun.
func (f *File) collection(d *json.Decoder, open json.Delim) (string, error) {
	var b strings.Builder
	for i := 0; d.More(); i++ {
		item, err := f.literal(d)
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
	return "{" + b.String() + " }", err // "}}" would end an expression
}

// number keeps integers and floats apart, because templates print 1 and 1.0.
func (f *File) number(n json.Number) string {
	const minNormal = 0x1p-1022 // llama.cpp refuses smaller floats
	if _, err := n.Int64(); err == nil {
		return string(n)
	}
	x, err := n.Float64()
	if err != nil || !strings.ContainsAny(string(n), ".eE") || x != 0 && max(x, -x) < minNormal {
		f.note("the template argument %s is out of range for llama.cpp, which gets it as a string", n)
		return f.quote(string(n))
	}
	text := strconv.FormatFloat(x, 'f', -1, 64)
	if !strings.Contains(text, ".") {
		text += ".0"
	}
	return text
}

// quote returns a string literal. It escapes line breaks, which lexers normalize, and leaves other characters as they are.
func (f *File) quote(text string) string {
	if strings.Contains(text, "\x00") {
		f.note("llama.cpp ends a chat template at a NUL character, so %.40q is written without it", text)
	}
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`, "\n", `\n`, "\r", `\r`, "\x00", "").Replace(text) + "'"
}

var identifier = regexp.MustCompile(`^[A-Za-z_]\w*$`)

// isVariable reports whether a template can read an argument of this name in llama.cpp.
func isVariable(name string) bool {
	return identifier.MatchString(name) && !slices.Contains([]string{"true", "false", "none", "True", "False", "None"}, name)
}
