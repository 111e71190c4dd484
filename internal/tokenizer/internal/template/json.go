package template

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/ardanlabs/jinja"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// The Jinja library formats values differently from Python. It prints 1.0 as 1, sorts the keys of indented objects, and
// does not escape strings inside lists. Tool definitions and their arguments would then get different tokens than in
// transformers. This file therefore replaces the filter tojson and the conversion of values to text.

// ParseJSON parses JSON text into a Jinja value. Object keys keep their order, and a number such as 1.0 stays a float.
func ParseJSON(text string) (jinja.Value, error) {
	if err := json.Unmarshal([]byte(text), new(json.RawMessage)); err != nil {
		return jinja.None(), err
	}
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	return parseValue(d, 0)
}

func parseValue(d *json.Decoder, depth int) (jinja.Value, error) {
	if depth > maxNesting/2 {
		return jinja.None(), fmt.Errorf("more than %d lists and objects are nested", maxNesting/2)
	}
	token, err := d.Token()
	switch token := token.(type) {
	case string:
		return jinja.NewString(token), nil
	case bool:
		return jinja.NewBool(token), nil
	case json.Number:
		return parseNumber(token)
	case json.Delim:
		return parseItems(d, token == '{', depth)
	}
	return jinja.None(), err
}

// parseItems parses the elements of a JSON list or object whose opening bracket has already been consumed.
func parseItems(d *json.Decoder, object bool, depth int) (jinja.Value, error) {
	var items []jinja.Value
	for d.More() {
		item, err := parseValue(d, depth+1)
		if err != nil {
			return item, err
		}
		items = append(items, item)
	}
	_, err := d.Token()
	if !object {
		return jinja.NewList(items), err
	}
	dict := jinja.NewDict()
	for pair := range slices.Chunk(items, 2) {
		dict.AsDict().Set(pair[0].AsString(), pair[1])
	}
	return dict, err
}

// bigInteger is a name prefix that marks an integer of more than 64 bits. The Jinja library has no type for such
// integers, so they are represented as callables whose name is this prefix followed by the digits. Templates can print
// them, but cannot compute with them.
const bigInteger = "integer "

func parseNumber(n json.Number) (jinja.Value, error) {
	if strings.ContainsAny(string(n), ".eE") {
		f, err := n.Float64()
		return jinja.NewFloat(f), err
	}
	if i, err := n.Int64(); err == nil {
		return jinja.NewInt(i), nil
	}
	// Limit the number of digits here, because the rendering budget does not fully account for them.
	if len(n) > 10*itemCost {
		return jinja.None(), fmt.Errorf("an integer has %d digits, which is too many", len(n))
	}
	return jinja.NewCallable(bigInteger+string(n), func([]jinja.Value, keywords) (jinja.Value, error) {
		return jinja.None(), errors.New("the template calls an integer like a function, but an integer is not callable")
	}), nil
}

// notation formats Jinja values as text. By default it imitates Python's json.dumps. If its "python" field is set, it
// imitates Python's repr instead.
type notation struct {
	strings.Builder
	python, ascii, sorted bool
	comma, colon          string
	newline, indent       string
}

// JSON formats a value as JSON, in the same way as the template filter tojson.
func JSON(v jinja.Value) string {
	n := notation{comma: ", ", colon: ": "}
	n.value(v, 0)
	return n.String()
}

// printable converts v to the string that Python's str would give, if the Jinja library would print v differently.
// Other values are returned unchanged.
func printable(v jinja.Value) jinja.Value {
	if !v.IsNone() && !v.IsFloat() && !v.IsList() && !v.IsDict() && digits(v) == "" {
		return v
	}
	n := notation{python: true, comma: ", ", colon: ": "}
	n.value(v, 0)
	return jinja.NewString(n.String())
}

// toJSON implements the template filter tojson as transformers defines it.
func toJSON(args []jinja.Value, named keywords) (jinja.Value, error) {
	option := func(at int, name string) jinja.Value {
		if v, ok := named[name]; ok {
			return v
		}
		return operation{args: args}.arg(at)
	}
	n := notation{ascii: option(1, "ensure_ascii").IsTruthy(), sorted: option(4, "sort_keys").IsTruthy(), comma: ", ", colon: ": "}
	if indent := option(2, "indent"); indent.IsInt() {
		n.comma, n.newline, n.indent = ",", "\n", strings.Repeat(" ", int(max(indent.AsInt(), 0)))
	}
	if s := option(3, "separators"); !s.IsNone() {
		if !s.IsList() || s.AsList().Len() != 2 || !s.AsList().Get(0).IsString() || !s.AsList().Get(1).IsString() {
			return jinja.None(), errors.New("the template passes invalid separators to the tojson filter; separators must contain two strings")
		}
		n.comma, n.colon = s.AsList().Get(0).AsString(), s.AsList().Get(1).AsString()
	}
	n.value(args[0], 0)
	return jinja.NewString(n.String()), nil
}

// digits returns the decimal digits of v if it represents an integer of more than 64 bits (see bigInteger), and ""
// otherwise.
func digits(v jinja.Value) string {
	if v.IsCallable() {
		if text, ok := strings.CutPrefix(v.AsCallable().Name, bigInteger); ok {
			return text
		}
	}
	return ""
}

// value appends the text of v. It needs no check for cycles, because the budget has already rejected values that
// contain themselves.
func (n *notation) value(v jinja.Value, depth int) {
	switch {
	case v.IsString():
		n.quote(v.AsString())
	case v.IsFloat():
		n.WriteString(formatFloat(v.AsFloat()))
	case v.IsList():
		n.items("[]", v.AsList().Len(), depth, func(i int) { n.value(v.AsList().Get(i), depth+1) })
	case v.IsDict():
		keys := v.AsDict().Keys
		if n.sorted {
			keys = slices.Sorted(slices.Values(keys))
		}
		n.items("{}", len(keys), depth, func(i int) {
			n.quote(keys[i])
			n.WriteString(n.colon)
			n.value(v.AsDict().Data[keys[i]], depth+1)
		})
	case v.IsCallable():
		n.WriteString(cmp.Or(digits(v), "null"))
	case n.python, v.IsInt():
		n.WriteString(v.String())
	case v.IsBool():
		n.WriteString(strconv.FormatBool(v.AsBool()))
	default:
		n.WriteString("null")
	}
}

func (n *notation) items(brackets string, count, depth int, item func(int)) {
	n.WriteByte(brackets[0])
	for i := range count {
		if i > 0 {
			n.WriteString(n.comma)
		}
		n.WriteString(n.newline + strings.Repeat(n.indent, depth+1))
		item(i)
	}
	if count > 0 {
		n.WriteString(n.newline + strings.Repeat(n.indent, depth))
	}
	n.WriteByte(brackets[1])
}

func formatFloat(f float64) string {
	if a := math.Abs(f); a != 0 && (a < 1e-4 || a >= 1e16) {
		return strconv.FormatFloat(f, 'e', -1, 64)
	}
	text := strconv.FormatFloat(f, 'f', -1, 64)
	if !strings.Contains(text, ".") {
		text += ".0"
	}
	return text
}

func (n *notation) quote(s string) {
	quote, escaped := '"', "\n\r\t\b\f"
	if n.python {
		escaped = escaped[:3]
		if !strings.Contains(s, "'") || strings.Contains(s, `"`) {
			quote = '\''
		}
	}
	n.WriteRune(quote)
	for _, r := range s {
		switch at := strings.IndexRune(escaped, r); {
		case r == quote, r == '\\':
			n.WriteString(`\` + string(r))
		case at >= 0:
			n.WriteString(`\` + "nrtbf"[at:at+1])
		case n.python && unicode15.IsPrint(r), !n.python && r >= ' ' && (!n.ascii || r <= '~'):
			n.WriteRune(r)
		case n.python && r <= 0xff:
			fmt.Fprintf(n, `\x%02x`, r)
		case r <= 0xffff:
			fmt.Fprintf(n, `\u%04x`, r)
		case n.python:
			fmt.Fprintf(n, `\U%08x`, r)
		default: // JSON escapes a rune above U+FFFF as a UTF-16 surrogate pair.
			fmt.Fprintf(n, `\u%04x\u%04x`, 0xd800+(r-0x10000)>>10, 0xdc00+r&0x3ff)
		}
	}
	n.WriteRune(quote)
}
