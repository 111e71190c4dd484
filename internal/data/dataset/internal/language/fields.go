package language

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// value is valid JSON, or nil. It is kept as raw text to preserve the key order of tool schemas and call arguments.
type value = json.RawMessage

// fields is a JSON object that is being parsed. Each key is removed when it is read, so the remaining keys are the
// unread ones. A null value counts as absent.
type fields map[string]value

func (f fields) has(key string) bool { return f[key] != nil && string(f[key]) != "null" }

// lacks reports whether a key is absent, null or an empty list. Tabular exports use the latter two for keys that a
// record does not have.
func (f fields) lacks(key string) bool { return isEmpty(f[key]) }

func isEmpty(v value) bool {
	return len(v) == 0 || string(v) == "null" || v[0] == '[' && string(bytes.TrimSpace(v[1:])) == "]"
}

// first chooses between two alternative spellings of a key, such as "role" and "from". It returns the second spelling
// if only that one is present in the object, and otherwise the first.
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

// text removes key from the object and returns its string value. It returns "" if the key is absent, and an error if
// the value is not a string.
func (f fields) text(key string) (string, error) {
	v := f.take(key)
	text, ok := textOf(v)
	if !ok && v != nil {
		return "", fmt.Errorf("%q is not a string", key)
	}
	return text, nil
}

// content removes key from the object and returns its value as the text of a prompt or an answer. Unlike the text
// method, it also accepts a number or a boolean.
func (f fields) content(key string) (string, error) {
	if text, ok := contentOf(f[key]); ok {
		delete(f, key)
		return text, nil
	}
	return f.text(key)
}

// contentOf returns the value of a JSON string, or the literal text of a JSON number or boolean. ok is false for other
// values.
func contentOf(v value) (text string, ok bool) {
	if len(v) > 0 && strings.IndexByte("-0123456789tf", v[0]) >= 0 {
		return string(v), true
	}
	return textOf(v)
}

// scalar returns the decoded value of key, for comparison with numbers and booleans. It does not remove the key.
func (f fields) scalar(key string) (v any) {
	_ = json.Unmarshal(f[key], &v) // Ignore the error: an absent key leaves v nil.
	return v
}

func textOf(v value) (text string, ok bool) {
	ok = len(v) > 0 && v[0] == '"' && json.Unmarshal(v, &text) == nil
	return text, ok
}

// unquoted returns the JSON that is encoded in the string v. Tables store values without a fixed schema in that way. It
// returns nil for a blank string, and any other value unchanged.
func unquoted(v value) value {
	text, ok := textOf(v)
	if inner := bytes.TrimSpace([]byte(text)); ok && (len(inner) == 0 || json.Valid(inner)) {
		return inner
	}
	return v
}

// objectOf decodes v as a JSON object. It returns nil if v is not an object.
func objectOf(v value) (object fields) {
	_ = json.Unmarshal(v, &object) // Ignore the error: any other kind of value leaves object nil.
	return object
}

// listOf returns the items of a JSON list. The list itself, and any object in it, may be encoded in a JSON string.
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

// joined returns the items as a JSON list, or "" if there are no items.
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
