package language

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// value is valid JSON, or nil. It stays text so that tools and arguments keep the order of their keys.
type value = json.RawMessage

// fields is a JSON object from which each key is removed when it is read. Null counts as absent.
type fields map[string]value

func (f fields) has(key string) bool { return f[key] != nil && string(f[key]) != "null" }

// lacks reports whether a key is absent or an empty list, as tables of records fill it in.
func (f fields) lacks(key string) bool { return isEmpty(f[key]) }

func isEmpty(v value) bool {
	return len(v) == 0 || string(v) == "null" || v[0] == '[' && string(bytes.TrimSpace(v[1:])) == "]"
}

// first returns key, unless only its other name is there.
func (f fields) first(key, other string) string {
	if !f.has(key) && f.has(other) {
		return other
	}
	return key
}

func (f fields) take(key string) (v value) {
	if f.has(key) {
		v = f[key]
	}
	delete(f, key)
	return v
}

// text takes a string, or "" if it is absent.
func (f fields) text(key string) (string, error) {
	v := f.take(key)
	text, ok := textOf(v)
	if !ok && v != nil {
		return "", fmt.Errorf("%q is not a string", key)
	}
	return text, nil
}

// content is text for a prompt or an answer, which may also be a number or a boolean.
func (f fields) content(key string) (string, error) {
	if text, ok := contentOf(f[key]); ok {
		delete(f, key)
		return text, nil
	}
	return f.text(key)
}

// contentOf returns a string, or a number or a boolean as it is written.
func contentOf(v value) (text string, ok bool) {
	if len(v) > 0 && strings.IndexByte("-0123456789tf", v[0]) >= 0 {
		return string(v), true
	}
	return textOf(v)
}

// scalar returns a value to compare with numbers and booleans.
func (f fields) scalar(key string) (v any) {
	_ = json.Unmarshal(f[key], &v) // absent is nil
	return v
}

func textOf(v value) (text string, ok bool) {
	ok = len(v) > 0 && v[0] == '"' && json.Unmarshal(v, &text) == nil
	return text, ok
}

// unquoted returns the JSON in a string, as tables store values that have no fixed schema, and nil for
// a blank string. Other values stay as they are.
func unquoted(v value) value {
	text, ok := textOf(v)
	if inner := bytes.TrimSpace([]byte(text)); ok && (len(inner) == 0 || json.Valid(inner)) {
		return inner
	}
	return v
}

// objectOf returns the members of an object, or nil.
func objectOf(v value) (object fields) {
	_ = json.Unmarshal(v, &object) // other values leave it nil
	return object
}

// listOf returns the items of a list. The list and its items may be in strings.
func listOf(v value) (items []value, ok bool) {
	if json.Unmarshal(unquoted(v), &items) != nil {
		return nil, false
	}
	for i, item := range items {
		if inner := unquoted(item); len(inner) > 0 && inner[0] == '{' {
			items[i] = inner
		}
	}
	return items, true
}

// joined returns the list of the items, or "" without any.
func joined(items []value) tokenizer.JSON {
	list, separator := []byte{}, byte('[')
	for _, item := range items {
		list, separator = append(append(list, separator), item...), ','
	}
	if len(items) > 0 {
		list = append(list, ']')
	}
	return tokenizer.JSON(list)
}
