package schema

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// These are the types of fields.
const (
	TypeInteger  = "integer"
	TypeNumber   = "number"
	TypeBoolean  = "boolean"
	TypeText     = "text"
	TypeIntegers = "integers"     // one integer or a list
	TypeNumbers  = "numbers"      // one number or a list
	TypeTexts    = "texts"        // one string or a list
	TypeWeights  = "weights"      // a list of numbers, or a number for each name
	TypeMap      = "map"          // a mapping from arbitrary keys to strings
	TypeTextsMap = "map of texts" // a mapping from arbitrary keys to one string or a list
	TypeMapping  = "mapping"      // a mapping with the keys of Field.Fields
	TypeMappings = "mappings"     // a list of mappings, each with the keys of Field.Fields

	// Fields of the following types refer to entries of the catalogue, such as layers and losses.
	// TypeFormat is a mapping that describes a data format. Its key "format" selects the format from the catalogue, and
	// the other keys are that format's settings.
	TypeFormat        = "format"
	TypeLoss          = "loss"
	TypeOptimizer     = "optimizer"
	TypeSchedule      = "schedule"
	TypeRecipe        = "recipe"
	TypeLayers        = "layers" // a list of layers, activations and Blocks; Check expands the blocks
	TypeMetrics       = "metrics"
	TypeAugmentations = "augmentations"
)

// Field describes one setting of a job file. The function [Check] validates values against this description, and the
// documentation and `lockstep layers` display it.
type Field struct {
	Name string `json:"name"`
	// Type is one of the constants TypeInteger, TypeNumber and so on.
	Type string `json:"type"`
	// Default is used when the field is not given. It is nil if the field is Required or
	// has no default.
	Default  any  `json:"default,omitempty"`
	Required bool `json:"required,omitempty"`
	// Min and Max are inclusive bounds of a number, and Above and Below are exclusive bounds. An integer without bounds
	// must fit into 32 bits.
	Min   *float64 `json:"min,omitempty"`
	Max   *float64 `json:"max,omitempty"`
	Above *float64 `json:"above,omitempty"`
	Below *float64 `json:"below,omitempty"`
	// Values lists the allowed strings for a text field, or for each value of a map field. If it is nil, any string is
	// allowed.
	Values []string `json:"values,omitempty"`
	// Keyword, if not empty, is a word that the field accepts in place of a value of its type.
	Keyword string `json:"keyword,omitempty"`
	// Summary describes the field in a few words, without a full stop.
	Summary string `json:"summary"`
	// Short marks the field whose name may be omitted, as "units" is in "dense: 128".
	Short bool `json:"short,omitempty"`
	// Fields lists the fields of a mapping.
	Fields []Field `json:"fields,omitempty"`
}

// Integer returns a field for an integer, with its default.
func Integer(name string, def int, summary string) Field {
	return Field{Name: name, Type: TypeInteger, Default: def, Summary: summary}
}

// Integers returns a field for one integer or a list.
func Integers(name string, def int, summary string) Field {
	return Field{Name: name, Type: TypeIntegers, Default: def, Summary: summary}
}

// Number returns a field for a number.
func Number(name string, def float64, summary string) Field {
	return Field{Name: name, Type: TypeNumber, Default: def, Summary: summary}
}

// Boolean returns a field for true or false.
func Boolean(name string, def bool, summary string) Field {
	return Field{Name: name, Type: TypeBoolean, Default: def, Summary: summary}
}

// Word returns a text field that accepts only the given values.
func Word(name, def string, values []string, summary string) Field {
	return Field{Name: name, Type: TypeText, Default: def, Values: values, Summary: summary}
}

// Needed returns a copy of the field that is required, and has no default.
func (f Field) Needed() Field { f.Required, f.Default = true, nil; return f }

// Nameless returns a copy of the field whose name may be omitted, as "units" is in "dense: 128".
func (f Field) Nameless() Field { f.Short = true; return f }

// AtLeast returns the field with an inclusive lower bound.
func (f Field) AtLeast(v float64) Field { f.Min = &v; return f }

// AtMost returns the field with an inclusive upper bound.
func (f Field) AtMost(v float64) Field { f.Max = &v; return f }

// Over returns the field with an exclusive lower bound.
func (f Field) Over(v float64) Field { f.Above = &v; return f }

// Under returns the field with an exclusive upper bound.
func (f Field) Under(v float64) Field { f.Below = &v; return f }

// scalar converts v, a single value or one element of a list, to the field's Go type: int, float64, bool or string. An
// integer that is too large for int becomes a uint64. ok is false if v has another type, or is out of bounds.
func (f Field) scalar(v any) (out any, ok bool) {
	switch f.Type {
	case TypeInteger, TypeIntegers:
		n, x, ok := wholeNumber(v)
		return n, ok && f.within32().inBounds(x)
	case TypeNumber, TypeNumbers, TypeWeights:
		x, ok := realNumber(v)
		return x, ok && f.inBounds(x)
	case TypeBoolean:
		b, ok := v.(bool)
		return b, ok
	}
	s, ok := v.(string)
	return s, ok && (len(f.Values) == 0 || slices.Contains(f.Values, s))
}

// within32 returns a copy of an integer field in which any missing bound is replaced by the limit of int32.
func (f Field) within32() Field {
	if f.Type != TypeInteger && f.Type != TypeIntegers {
		return f
	}
	if f.Min == nil && f.Above == nil {
		f = f.AtLeast(math.MinInt32)
	}
	if f.Max == nil && f.Below == nil {
		f = f.AtMost(math.MaxInt32)
	}
	return f
}

func (f Field) inBounds(v float64) bool {
	return !math.IsNaN(v) && !math.IsInf(v, 0) &&
		(f.Min == nil || v >= *f.Min) && (f.Max == nil || v <= *f.Max) &&
		(f.Above == nil || v > *f.Above) && (f.Below == nil || v < *f.Below)
}

// wholeNumber converts v to an integer, and also returns it as a float64. n is an int, or a uint64 if it is too large
// for int. A float without a fractional part, such as 1e3, counts as an integer.
func wholeNumber(v any) (n any, x float64, ok bool) {
	switch v := v.(type) {
	case int:
		return v, float64(v), true
	case int64:
		return int(v), float64(v), true
	case uint64:
		if v > math.MaxInt64 {
			return v, float64(v), true
		}
		return int(v), float64(v), true
	case float64:
		return int(v), v, v == math.Trunc(v) && math.Abs(v) <= 1<<53
	}
	return nil, 0, false
}

func realNumber(v any) (float64, bool) {
	if x, ok := v.(float64); ok {
		return x, true
	}
	_, x, ok := wholeNumber(v)
	return x, ok
}

// expected describes the values that the field accepts, for error messages. An example is "a number above 0 and at most
// 1".
func (f Field) expected() string {
	switch f.Type {
	case TypeIntegers, TypeNumbers, TypeTexts:
		return f.expectedOne() + ", or a list of them"
	case TypeWeights:
		return "a list of numbers, or a mapping from names to " + f.expectedOne()
	case TypeMap:
		return "a mapping from names to " + f.expectedOne()
	case TypeTextsMap:
		return "a mapping from names to text, or to lists of texts"
	case TypeMapping:
		return expectedMapping(f.Fields)
	case TypeMappings:
		return "a list of mappings with " + strings.Join(fieldNames(f.Fields), ", ")
	case typeStages:
		return "a list of mappings with name, times or variables"
	case TypeFormat:
		return "a mapping with format, train and so on"
	}
	if class, many := f.class(); many {
		return "a list of " + class + "s"
	} else if class != "" {
		return withArticle(class)
	}
	return f.expectedOne()
}

// expectedOne describes a valid single value of the field, or a valid element if the field is a list or a map.
func (f Field) expectedOne() string {
	if n := len(f.Values); n > 1 {
		return strings.Join(f.Values[:n-1], ", ") + " or " + f.Values[n-1]
	}
	what := "text"
	switch f.Type {
	case TypeInteger, TypeIntegers:
		what = "an integer"
	case TypeNumber, TypeNumbers, TypeWeights:
		what = "a number"
	case TypeBoolean:
		what = "true or false"
	}
	return strings.TrimSuffix(what+" "+f.bounds(), " ")
}

func expectedMapping(fields []Field) string {
	list := "a mapping with " + strings.Join(fieldNames(fields), ", ")
	if i := slices.IndexFunc(fields, isShort); i >= 0 {
		return fields[i].expected() + ", or " + list
	}
	return list
}

// bounds describes the bounds of a numeric field in words, such as "from 0 to 1".
func (f Field) bounds() string {
	if f.Min != nil && f.Max != nil {
		return "from " + FormatNumber(*f.Min) + " to " + FormatNumber(*f.Max)
	}
	var s []string
	for _, b := range []struct {
		word  string
		value *float64
	}{{"at least", f.Min}, {"above", f.Above}, {"at most", f.Max}, {"below", f.Below}} {
		if b.value != nil {
			s = append(s, b.word+" "+FormatNumber(*b.value))
		}
	}
	words := strings.Join(s, " and ")
	if strings.HasPrefix(words, "at ") {
		return "of " + words
	}
	return words
}

// FormatNumber formats a bound or a value of a field for messages and documentation.
func FormatNumber(v float64) string {
	switch {
	case v == 1<<64: // float64 cannot represent the largest uint64, and rounds it to 2^64.
		return "2^64-1"
	case v == -1<<63:
		return "-2^63"
	case math.Abs(v) >= 1e-4 && math.Abs(v) < 1e15 || v == 0:
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return strconv.FormatFloat(v, 'g', -1, 64)
}

// describe returns a short description of v, for messages of the form "expected …, got …".
func describe(v any) string {
	switch v := v.(type) {
	case nil:
		return "nothing"
	case string:
		const most = 60
		if r := []rune(v); len(r) > most {
			v = string(r[:most]) + "…"
		}
		return strconv.Quote(v)
	case float64:
		return FormatNumber(v)
	case []any:
		if len(v) == 0 {
			return "an empty list"
		}
		return "a list"
	case map[string]any:
		return "a mapping"
	}
	return fmt.Sprint(v)
}
