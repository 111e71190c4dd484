package remedy

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Verbatim is a recommended value that is already formatted as one-line (flow style) YAML, and is printed as it is. A
// word in capitals, such as N, is a placeholder for the user to fill in.
type Verbatim string

// plainText matches the strings that need no quotes, apart from YAML's keywords.
var plainText = regexp.MustCompile(`^[a-z][\w./-]*$`)

// format writes a value as YAML in flow style.
func format(value any) string {
	if text, ok := value.(Verbatim); ok {
		return string(text)
	}

	var items []string
	switch v := reflect.ValueOf(value); v.Kind() {
	case reflect.Invalid:
		return "null"
	case reflect.String:
		text := v.String()
		if plainText.MatchString(text) && !slices.Contains([]string{"true", "false", "null"}, text) {
			return text
		}
		return quote(text)
	case reflect.Slice:
		for _, item := range v.Seq2() {
			items = append(items, format(item.Interface()))
		}
		return "[" + strings.Join(items, ", ") + "]"
	case reflect.Map:
		for key, item := range v.Seq2() {
			items = append(items, format(key.Interface())+": "+format(item.Interface()))
		}
		slices.Sort(items)
		return "{" + strings.Join(items, ", ") + "}"
	}
	return fmt.Sprint(value)
}

// quote returns a string literal that means the same in YAML, Go and Python. It also escapes backquotes, because they
// delimit a recommended setting in a message.
func quote(text string) string { return strings.ReplaceAll(strconv.Quote(text), "`", `\x60`) }
