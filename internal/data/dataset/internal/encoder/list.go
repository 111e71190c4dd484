package encoder

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// ListSeparators holds the characters that can separate the tags of a list, in order of priority. A column uses the
// first of them that occurs in any of its values.
const ListSeparators = "|;,"

// Bracketed reports whether a field is a list as JSON or Python write it.
func Bracketed(field string) bool {
	return strings.HasPrefix(field, "[") && strings.HasSuffix(field, "]")
}

// Tags returns the distinct tags in a field, sorted. A list in brackets is always split at commas. Any other field is
// split at separator. If separator is "", it is detected from the field.
func Tags(field, separator string) []string {
	var tags []string
	switch {
	case !Bracketed(field):
		if separator == "" {
			separator = ListSeparators[min(separatorOf(field), len(ListSeparators)-1):][:1]
		}
		tags = strings.Split(field, separator)
	case json.Unmarshal([]byte(field), &tags) != nil:
		tags = splitQuoted(field[1 : len(field)-1])
	}
	for i := range tags {
		tags[i] = strings.TrimSpace(tags[i])
	}
	slices.Sort(tags)
	return slices.DeleteFunc(slices.Compact(tags), func(tag string) bool { return tag == "" })
}

// splitQuoted splits a list at commas, and keeps text in single or double quotes together as one item.
func splitQuoted(list string) (items []string) {
	for {
		list = strings.TrimLeft(list, ", ")
		if list == "" {
			return items
		}
		end := ","
		if list[0] == '\'' || list[0] == '"' {
			end, list = list[:1], list[1:]
		}
		var item string
		item, list, _ = strings.Cut(list, end)
		items = append(items, item)
	}
}

// separatorOf returns the index of the first character in ListSeparators that occurs in field, or len(ListSeparators)
// if none does.
func separatorOf(field string) (i int) {
	for i < len(ListSeparators) && strings.IndexByte(field, ListSeparators[i]) < 0 {
		i++
	}
	return i
}

// MultiHot encodes a list of tags as a vector that has a 1 for each tag in the list.
type MultiHot struct {
	OneHot
	Separator string
}

// Encode implements Encoder. Result.Tokens holds the indexes of the known tags.
func (e MultiHot) Encode(dst []byte, v Value) (out []byte, r Result) {
	out = appendZeros(dst, e.width())
	if v.Missing {
		return out, r
	}
	for _, tag := range Tags(v.Text, e.Separator) {
		switch i, known := e.set(out[len(dst):], tag); {
		case !known:
			r.Invalid = true
		case int(i) < len(e.words):
			r.Tokens = append(r.Tokens, i)
		}
	}
	return out, r
}

// ListFitter finds the separator and the tags of a list column.
type ListFitter struct {
	// The separator is known only after all values, so tags are collected for every separator that is still possible.
	tags     [len(ListSeparators)]CategoryFitter
	overflow [len(ListSeparators)]bool
	// first is the index in ListSeparators of the highest-priority separator seen so far, or len(ListSeparators) if
	// none has been seen.
	first int
}

// NewListFitter returns a fitter that applies the limits of f to the number of distinct tags.
func NewListFitter(f CategoryFitter) *ListFitter {
	return &ListFitter{tags: [...]CategoryFitter{f, f, f}, first: len(ListSeparators)}
}

// Add implements Fitter.
func (f *ListFitter) Add(v Value) error {
	if !Bracketed(v.Text) {
		f.first = min(f.first, separatorOf(v.Text))
	}
	for i := range f.chosen() + 1 {
		for _, tag := range Tags(v.Text, ListSeparators[i:i+1]) {
			f.overflow[i] = f.overflow[i] || f.tags[i].Add(Value{Text: tag}) != nil
		}
	}
	if f.overflow[f.chosen()] {
		return ErrTooMany
	}
	return nil
}

func (f *ListFitter) chosen() int { return min(f.first, len(ListSeparators)-1) }

// Fit implements Fitter.
func (f *ListFitter) Fit(c *shard.Column, fit *shard.Fit) {
	f.tags[f.chosen()].Fit(c, fit)
	if f.first < len(ListSeparators) {
		c.Separator = ListSeparators[f.first:][:1]
	}
}
