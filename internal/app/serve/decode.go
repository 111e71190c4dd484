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

// maxValues bounds the JSON values of a request that are decoded at once, besides one for each record
// or column. A value of two bytes takes fifty once it is decoded, so they are counted first.
const maxValues = 1 << 16

// anyDepth makes countValues count all values.
const anyDepth = math.MaxInt

// countValues returns the number of values within the arrays and objects of a JSON text, down to a
// depth of nesting. An empty one counts as having a value. It allocates nothing, and does not validate.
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

// checkValues refuses a JSON text with more values than a limit, down to a depth.
func checkValues(field string, text []byte, maxDepth, limit int) error {
	if len(text) > limit && countValues(text, maxDepth) > limit {
		return refuse(http.StatusRequestEntityTooLarge, field, "has more than %d JSON values; send less at once", limit)
	}
	return nil
}

func withoutBOM(text []byte) []byte { return bytes.TrimPrefix(text, []byte("\ufeff")) }

// decodeJSON parses a document, and keeps the digits of numbers as they are written.
func decodeJSON(text []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(withoutBOM(text)))
	d.UseNumber()
	err := d.Decode(v)
	if err == nil {
		if _, err := d.Token(); err != io.EOF {
			return badField("body", "has more than one JSON value; put records into one array")
		}
		return nil
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		field := strings.TrimPrefix(wrong.Field, "generateRequest.") // the path names embedded structs too
		return badField(cmp.Or(field, "body"), "is a JSON %s; expected %s", wrong.Value, jsonKind(wrong.Type))
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return badField("body", "is not valid JSON at byte %d: %v", syntax.Offset, err)
	}
	return badField("body", "is not complete JSON: %v", err)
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

// maxIgnored bounds the fields that a response names as ignored.
const maxIgnored = 16

// decodeRequest parses a request into a struct, whose fields are those that are applied. Another field, at any
// depth, is refused if the answer would be wrong without it, and otherwise ignored with a warning, unless it is null or harmless.
func (c *fieldCheck) decodeRequest(text []byte, request any) error {
	if err := decodeJSON(text, request); err != nil {
		return err
	}
	return c.check("", withoutBOM(text), reflect.TypeOf(request).Elem())
}

// unapplied lists known fields that are not applied. With nil, a field never affects the answer. Otherwise it
// has the JSON values that do not, and any other value is refused, unless the field is a hint.
type unapplied map[string][]string

// tolerant is a part of a request that knows such fields.
type tolerant interface{ unapplied() unapplied }

// isAmong reports whether a JSON value equals one of some others.
func isAmong(value []byte, others []string) bool {
	var got any
	return json.Unmarshal(value, &got) == nil && slices.ContainsFunc(others, func(text string) bool {
		var want any
		return json.Unmarshal([]byte(text), &want) == nil && reflect.DeepEqual(got, want)
	})
}

// fieldCheck collects the warnings about the fields of a request.
type fieldCheck struct{ warnings []string }

// check checks the names within a JSON value that was decoded into a type.
func (c *fieldCheck) check(path string, text []byte, t reflect.Type) error {
	var elements []json.RawMessage
	var members map[string]json.RawMessage
	switch {
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Struct:
		_ = json.Unmarshal(text, &elements) // it has been decoded before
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
		return badField(path, "is not supported; leave it out")
	case string(value) != `""`:
		c.ignore(path)
	}
	return nil
}

// ignore warns of a field.
func (c *fieldCheck) ignore(path string) {
	if len(c.warnings) < maxIgnored {
		c.warnings = append(c.warnings, path+": is not supported, and was ignored")
	} else if len(c.warnings) == maxIgnored {
		c.warnings = append(c.warnings, "more fields were ignored")
	}
}
