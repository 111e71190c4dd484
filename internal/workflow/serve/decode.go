package serve

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// maxValues limits how many JSON values of a request are decoded at once. Callers raise the limit by an allowance for
// the records, columns or tensor elements that they expect. A value that takes two bytes in JSON takes about fifty
// bytes once it is decoded, so the values are counted before decoding.
const maxValues = 1 << 16

// anyDepth is the maxDepth that makes countValues count the values at all nesting levels.
const anyDepth = math.MaxInt

// countValues counts the values inside the arrays and objects of a JSON text, down to the given nesting depth. An empty
// array or object counts as containing one value. It does not allocate, and does not validate the JSON.
func countValues(text []byte, maxDepth int) (n int) {
	for i, depth := 0, 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case ']', '}':
			depth--
		case '[', '{':
			depth++
			fallthrough
		case ',':
			if depth <= maxDepth {
				n++
			}
		}
	}
	return n
}

// checkValues returns an HTTP 413 error if a JSON text has more values than the limit, counting down to the given
// nesting depth.
func checkValues(field string, text []byte, maxDepth, limit int) error {
	if len(text) > limit && countValues(text, maxDepth) > limit {
		return refuse(http.StatusRequestEntityTooLarge, field, "the request has more than %d JSON values; send less at once", limit)
	}
	return nil
}

func withoutBOM(text []byte) []byte { return bytes.TrimPrefix(text, []byte("\ufeff")) }

// decodeJSON parses a JSON document. It decodes untyped numbers as json.Number, which preserves their digits.
func decodeJSON(text []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(withoutBOM(text)))
	d.UseNumber()
	err := d.Decode(v)
	if err == nil {
		if _, err := d.Token(); err != io.EOF {
			return badField("body", "the request has more than one JSON value; put the records into one array")
		}
		return nil
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		// The field path includes the names of embedded Go structs, which mean nothing to the client.
		field := strings.TrimPrefix(wrong.Field, "generateRequest.")
		return badField(cmp.Or(field, "body"), "the value is a JSON %s; expected %s", wrong.Value, jsonKind(wrong.Type))
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return badField("body", "the request is not valid JSON at byte %d: %v", syntax.Offset, err)
	}
	return badField("body", "the request is not complete JSON: %v", err)
}

func jsonKind(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Slice:
		return "an array"
	case reflect.Struct, reflect.Map:
		return "an object"
	case reflect.Int, reflect.Int64:
		return "an integer"
	case reflect.Float64:
		return "a number"
	}
	return "a " + t.Kind().String()
}

// maxIgnored is the maximum number of ignored request fields that a response lists in its warnings.
const maxIgnored = 16

// decodeRequest parses a JSON request into a struct that has the fields which the server supports. It then checks all
// other fields, at any depth. An unsupported field causes an error if ignoring it would make the response wrong.
// Otherwise it causes a warning, unless it is null or known to be harmless.
func (c *fieldCheck) decodeRequest(text []byte, request any) error {
	if err := decodeJSON(text, request); err != nil {
		return err
	}
	return c.check("", withoutBOM(text), reflect.TypeOf(request).Elem())
}

// unapplied describes request fields that the server recognizes but does not implement. It maps each field name to the
// JSON values that have no effect, and so can be accepted. A nil list means that every value is accepted. Any other
// value is rejected, or only causes a warning if isHint is true for the field.
type unapplied map[string][]string

// tolerant is implemented by request structs that recognize additional fields which the server does not implement.
type tolerant interface{ unapplied() unapplied }

// isAmong reports whether a JSON value is semantically equal to any of the given JSON texts.
func isAmong(value []byte, others []string) bool {
	var got any
	return json.Unmarshal(value, &got) == nil && slices.ContainsFunc(others, func(text string) bool {
		var want any
		return json.Unmarshal([]byte(text), &want) == nil && reflect.DeepEqual(got, want)
	})
}

// fieldCheck collects warnings about the unsupported fields in a request.
type fieldCheck struct{ warnings []string }

// check takes a JSON value and the Go type that it was decoded into. It looks recursively for JSON fields that the Go
// type lacks.
func (c *fieldCheck) check(path string, text []byte, t reflect.Type) error {
	var elements []json.RawMessage
	var members map[string]json.RawMessage
	switch {
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Struct:
		_ = json.Unmarshal(text, &elements) // Unmarshal cannot fail, because the same text has already been decoded.
	case t.Kind() == reflect.Struct:
		_ = json.Unmarshal(text, &members)
	}
	for i, element := range elements {
		if err := c.check(fmt.Sprintf("%s[%d]", path, i), element, t.Elem()); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if err := c.checkMember(strings.TrimPrefix(fmt.Sprintf("%s.%.100s", path, name), "."), name, members[name], t); err != nil {
			return err
		}
	}
	return nil
}

func (c *fieldCheck) checkMember(path, name string, value []byte, of reflect.Type) error {
	for _, field := range reflect.VisibleFields(of) {
		if tag := field.Tag.Get("json"); tag != "" && unicode15.EqualFold(tag, name) {
			return c.check(path, value, field.Type)
		}
	}
	var others unapplied
	if part, ok := reflect.Zero(of).Interface().(tolerant); ok {
		others = part.unapplied()
	}
	switch neutral, known := others[name]; {
	case string(value) == "null", known && neutral == nil, isAmong(value, neutral):
	case known && !isHint(name):
		return badField(path, "this field is not supported; leave it out")
	case string(value) != `""`:
		c.ignore(path)
	}
	return nil
}

// ignore records a warning that a request field was ignored.
func (c *fieldCheck) ignore(path string) {
	if len(c.warnings) < maxIgnored {
		c.warnings = append(c.warnings, path+": is not supported, and was ignored")
	} else if len(c.warnings) == maxIgnored {
		c.warnings = append(c.warnings, "more fields were ignored")
	}
}
