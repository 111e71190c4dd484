package schema

import (
	"fmt"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

// Check validates a mapping of a job file against its fields, and fills in defaults. It reports all unknown keys,
// missing or empty fields, wrong types and values out of bounds at once. A key that looks like a misspelling of a field
// is also checked as if it were that field.
//
// Values must have the types that YAML and JSON decode to: int, int64, uint64, float64, bool, string, []any and
// map[string]any. path is the location of the mapping in the job, for error messages. catalogue lists the entries, such
// as layers, that the fields may refer to.
func Check(path string, given map[string]any, fields []Field, catalogue []Entry) (Args, Errors) {
	c := checker{catalogue: catalogue}
	args := c.mapping(path, given, fields)
	return args, c.errs
}

// Args validates the fields of node n against the entry's fields, and returns their values with defaults filled in,
// along with any mistakes. It is meant for packages that have their own catalogue of entries.
func (e Entry) Args(n Node) (Args, Errors) { return Check(n.Path, n.Fields, e.Fields, nil) }

// CheckArgs is like Entry.Args, but appends the mistakes to errs.
func CheckArgs(e Entry, n Node, errs *Errors) Args {
	a, wrong := e.Args(n)
	*errs = append(*errs, wrong...)
	return a
}

// checker checks values and collects mistakes.
type checker struct {
	catalogue []Entry
	errs      Errors

	// variables holds the values of the $NAME variables that the stages of the enclosing repeat blocks define. It is
	// nil outside of such stages.
	variables map[string]variable
	depth     int // number of enclosing lists of layers
	inBlocks  int // the number of layers and nested blocks that have been parsed inside blocks so far
	// tooLarge is set once the repeat and residual blocks have exceeded the limits on their size or depth, so that this
	// is reported only once.
	tooLarge bool
}

// maxErrors is the number of mistakes after which a check stops looking for more. A generated job may have millions,
// and each one costs a search for a spelling suggestion.
const maxErrors = 2000

// full reports whether the check has reached maxErrors mistakes.
func (c *checker) full() bool { return len(c.errs) >= maxErrors }

func (c *checker) mapping(path string, given map[string]any, fields []Field) Args {
	keys := c.match(path, given, fields)
	args := Args{}
	for _, f := range fields {
		key, ok := keys[f.Name]
		switch {
		case !ok:
			c.absent(path, f, args)
		case given[key] == nil:
			args[f.Name] = nil
			c.errs.addKey(path, key, "%q has no value; give one, or remove the field", key)
		default:
			args[f.Name] = c.value(joinPath(path, key), given[key], f)
		}
	}
	return args
}

// match maps each field's name to the key that sets it, and reports unknown keys. A key that is a near misspelling of
// an unset field is mapped to that field, so that its value is checked too.
func (c *checker) match(path string, given map[string]any, fields []Field) map[string]string {
	names, keys := fieldNames(fields), map[string]string{}
	for _, name := range names {
		if _, ok := given[name]; ok {
			keys[name] = name
		}
	}
	for _, key := range slices.Sorted(maps.Keys(given)) {
		if _, known := keys[key]; known || c.full() {
			continue
		}
		c.errs.addKey(path, key, "unknown field %q%s", key, suggest.Hint(key, names))
		if near := suggest.Word(key, names); near != "" && keys[near] == "" {
			keys[near] = key
		}
	}
	return keys
}

// absent fills in the default of a field that is not given, or reports that it is
// missing.
func (c *checker) absent(path string, f Field, args Args) {
	switch {
	case f.Required:
		what := f.expected()
		if class, many := f.class(); !many && class != TypeFormat && len(c.names(class)) > 0 {
			what += ", such as " + c.names(class)[0]
		}
		c.errs.Addf(path, "%q is missing: %s; expected %s", f.Name, f.Summary, what)
	case f.Default != nil:
		// A default may lie outside the field's bounds, so convert it with a separate checker whose errors are dropped.
		var own checker
		args[f.Name] = own.value("", f.Default, f)
		if len(own.errs) > 0 {
			args[f.Name] = f.Default
		}
	}
}

// value validates v against field f, and converts it to the field's Go type. If v is invalid, value reports a mistake
// and returns nil.
func (c *checker) value(path string, v any, f Field) any {
	v, path = located(v, path)
	if word, ok := v.(string); ok && f.Keyword != "" {
		if word != f.Keyword {
			c.errs.Addf(path, "expected %s, or %s, got %s", f.Keyword, f.expected(), describe(v))
		}
		return word
	}
	switch f.Type {
	case typeStages: // checker.repeat consumes valid stages, so any value that arrives here is invalid.
		return c.mismatch(path, v, f, Field.expected)
	case TypeIntegers:
		return list[int](c, path, v, f)
	case TypeNumbers:
		return list[float64](c, path, v, f)
	case TypeTexts:
		return list[string](c, path, v, f)
	case TypeWeights:
		if _, named := v.(map[string]any); named {
			return byName[float64](c, path, v, f)
		}
		return list[float64](c, path, v, f)
	case TypeMap:
		return byName[string](c, path, v, f)
	case TypeTextsMap:
		return c.textsMap(path, v, f)
	case TypeMapping:
		return c.parts(path, v, f)
	case TypeMappings:
		return c.mappings(path, v, f)
	case TypeFormat:
		return c.format(path, v)
	}
	if class, many := f.class(); many {
		return c.components(path, v, f, class)
	} else if class != "" {
		return c.component(path, v, class)
	}
	if out, ok := f.scalar(v); ok {
		return out
	}
	return c.mismatch(path, v, f, Field.expected)
}

// mismatch reports that field f does not accept the value v, and returns nil. The last argument is a function that
// describes the valid values for the message. Callers pass Field.expected, or Field.expectedOne if v is an element of a
// list or a map.
func (c *checker) mismatch(path string, v any, f Field, expected func(Field) string) any {
	if c.full() {
		return nil
	}
	remedy := ""
	if s, ok := v.(string); ok {
		remedy = suggest.DidYouMean(s, f.Values)
	} else if _, x, ok := wholeNumber(v); ok && f.inBounds(x) {
		f = f.within32()
	}
	if slices.Contains([]string{TypeText, TypeTexts, TypeMap}, f.Type) && len(f.Values) == 0 && isScalar(v) {
		remedy = "; put it in quotes if it is meant as text"
	}
	if _, isList := v.([]any); isList && f.Name == "path" {
		remedy = "; for several files, name their folder or a pattern such as train-*"
	}
	c.errs.Addf(path, "expected %s, got %s%s", expected(f), describe(v), remedy)
	return nil
}

// isScalar reports whether v is a number or a boolean.
func isScalar(v any) bool {
	_, number := realNumber(v)
	_, boolean := v.(bool)
	return number || boolean
}

// list validates v as a list of T, and returns a []T, or nil after a mistake. A single T is accepted as a list with one
// element.
func list[T any](c *checker, path string, v any, f Field) any {
	if typed, ok := v.([]T); ok { // Go programs may pass a typed slice, which decoders never produce.
		v = toAny(typed)
	}
	items, many := v.([]any)
	if !many {
		items = []any{v}
	}
	out, before := make([]T, 0, len(items)), len(c.errs)
	for i, item := range items {
		x, ok := f.scalar(item)
		switch t, fits := x.(T); {
		case ok && fits:
			out = append(out, t)
		case many:
			c.mismatch(fmt.Sprintf("%s[%d]", path, i), item, f, Field.expectedOne)
		default:
			c.mismatch(path, v, f, Field.expected)
		}
	}
	if len(c.errs) > before {
		return nil
	}
	return out
}

func toAny[T any](list []T) []any {
	out := make([]any, len(list))
	for i, v := range list {
		out[i] = v
	}
	return out
}

// byName reads a mapping from names to values of type T.
func byName[T any](c *checker, path string, v any, f Field) any {
	m, ok := v.(map[string]any)
	if !ok {
		return c.mismatch(path, v, f, Field.expected)
	}
	out := make(map[string]T, len(m))
	for _, key := range slices.Sorted(maps.Keys(m)) {
		if s, ok := f.scalar(m[key]); ok {
			out[key] = s.(T)
		} else {
			c.mismatch(joinPath(path, key), m[key], f, Field.expectedOne)
		}
	}
	return out
}

// textsMap reads a mapping in which each value is a string or a list of strings.
func (c *checker) textsMap(path string, v any, f Field) any {
	m, ok := v.(map[string]any)
	if !ok {
		return c.mismatch(path, v, f, Field.expected)
	}
	out := make(map[string][]string, len(m))
	for _, key := range slices.Sorted(maps.Keys(m)) {
		out[key], _ = list[string](c, joinPath(path, key), m[key], Field{Type: TypeTexts}).([]string)
	}
	return out
}

// parts reads a nested mapping. If one of its fields is marked Short, v may also be just the value of that field.
func (c *checker) parts(path string, v any, f Field) any {
	if m, ok := v.(map[string]any); ok {
		return c.mapping(path, m, f.Fields)
	}
	if !slices.ContainsFunc(f.Fields, isShort) {
		return c.mismatch(path, v, f, Field.expected)
	}
	return c.alone(path, v, f.Fields)
}

// alone reads the abbreviated form of a mapping, as in "dense: 128", where v is the value of the field that is marked
// Short. All other fields get their defaults.
func (c *checker) alone(path string, v any, fields []Field) Args {
	args := Args{}
	for _, f := range fields {
		if f.Short {
			args[f.Name] = c.value(path, v, f)
		} else {
			c.absent(path, f, args)
		}
	}
	return args
}

func (c *checker) mappings(path string, v any, f Field) any {
	items, ok := v.([]any)
	if !ok {
		return c.mismatch(path, v, f, Field.expected)
	}
	out := make([]Args, len(items))
	for i, item := range items {
		out[i], _ = c.parts(fmt.Sprintf("%s[%d]", path, i), item, Field{Type: TypeMapping, Fields: f.Fields}).(Args)
	}
	return out
}

func isShort(f Field) bool { return f.Short }

func fieldNames(fields []Field) []string {
	names := make([]string, len(fields))
	for i, f := range fields {
		names[i] = f.Name
	}
	return names
}

func joinPath(path, key string) string {
	if path == "" {
		return key
	}
	return path + "." + key
}
