package encoder

import (
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Categories maps the values of a categorical column to their indexes.
type Categories struct {
	words []string
	index map[string]int32
}

// NewCategories builds the index for a list of categories. It also indexes the alternative spellings of each category.
func NewCategories(words []string) Categories {
	c := Categories{words, make(map[string]int32, len(words))}
	for i, w := range words {
		c.index[w] = int32(i)
	}
	// Add the alternative spellings last, so that they cannot replace a real category. For example, 1 and 1.0 may both
	// be categories.
	for _, w := range words {
		for _, other := range spellings(w) {
			if _, known := c.index[other]; !known {
				c.index[other] = c.index[w]
			}
		}
	}
	return c
}

// Find returns the index of a category, even if the training set spells it differently. For example, 1 matches 1.0, and
// a trailing period is ignored, as the UCI census data requires.
func (c Categories) Find(word string) (int32, bool) {
	if i, known := c.index[word]; known {
		return i, true
	}
	for _, other := range spellings(word) {
		if i, known := c.index[other]; known {
			return i, true
		}
	}
	return 0, false
}

// Decode returns the name of category i, or i as a string if there is no such name.
func (c Categories) Decode(i int) string {
	if i < len(c.words) {
		return c.words[i]
	}
	return strconv.Itoa(i)
}

// OneHot encodes a category as a one-hot vector. If Other is true, the vector has an extra last element that all
// unknown categories share.
type OneHot struct {
	Categories
	Other bool
}

func (e OneHot) width() int {
	if e.Other {
		return len(e.words) + 1
	}
	return len(e.words)
}

// set writes a 1 to the element of the one-hot vector that represents the given category. It returns the element's
// index, and whether there is such an element.
func (e OneHot) set(out []byte, word string) (int32, bool) {
	i, known := e.Find(word)
	if !known && e.Other {
		i, known = int32(len(e.words)), true
	}
	if known {
		binary.LittleEndian.PutUint32(out[4*int(i):], math.Float32bits(1))
	}
	return i, known
}

// Encode implements Encoder.
func (e OneHot) Encode(dst []byte, v Value) ([]byte, Result) {
	out := appendZeros(dst, e.width())
	e.Other = e.Other && !v.Missing
	i, known := e.set(out[len(dst):], v.Text)
	return out, Result{Invalid: !known, Index: i}
}

// Code is a compact form of OneHot. It encodes a category as a uint16 that holds the 1-based index of its one-hot
// feature, or 0 if no feature is set.
type Code struct {
	OneHot
	missing uint16
}

// NewCode returns the Code encoder for a categorical column, which must have at most 65,535 one-hot features.
func NewCode(c shard.Column) Code {
	e := Code{OneHot: OneHot{NewCategories(c.Categories), c.Other}}
	if c.Indicator {
		e.missing = uint16(c.Width())
	}
	return e
}

// Encode implements Encoder.
func (e Code) Encode(dst []byte, v Value) ([]byte, Result) {
	i, known := e.Find(v.Text)
	if !known && e.Other && !v.Missing {
		i, known = int32(len(e.words)), true
	}

	var code uint16
	if v.Missing {
		code = e.missing
	} else if known {
		code = uint16(i + 1)
	}
	return binary.LittleEndian.AppendUint16(dst, code), Result{Invalid: !known, Index: i}
}

// Index encodes an id or a class as one int32. The result is the value's index among the categories, plus the offset in
// the field First.
type Index struct {
	Categories
	First int32
}

// Encode implements Encoder.
func (e Index) Encode(dst []byte, v Value) ([]byte, Result) {
	i, known := e.Find(v.Text)
	if !known {
		return appendZeros(dst, 1), Result{Invalid: true}
	}
	return binary.LittleEndian.AppendUint32(dst, uint32(e.First+i)), Result{Index: i}
}

// maxCounted is the maximum number of distinct values that a CategoryFitter with a Limit tracks. Beyond it, the fitter
// drops the less frequent half.
const maxCounted = 1 << 17

// CategoryFitter collects the distinct values of a categorical column.
//
// If Limit is 0, more than Max distinct values are an error. Otherwise, a column with more than Limit values keeps the
// Limit-1 most frequent ones, and all others share one feature.
type CategoryFitter struct {
	Max, Limit int
	Exact      bool // if true, values that differ only in invisible characters are distinct
	counts     map[string]*int64
	plain      map[string]*int64 // the counts of values that have invisible characters, keyed by their visible text
	pruned     bool
}

// Add implements Fitter.
func (f *CategoryFitter) Add(v Value) error {
	if n := f.counts[v.Text]; n != nil {
		*n++
		return nil
	}
	if f.counts == nil {
		f.counts, f.plain = map[string]*int64{}, map[string]*int64{}
	}
	word := strings.Clone(v.Text)
	plain := f.visible(word)
	n := cmp.Or(f.counts[plain], f.plain[plain], new(int64)) // Values that look the same share one counter.
	*n++
	if plain != word {
		f.plain[plain] = n
	}
	f.counts[word] = n
	if f.Limit == 0 && len(f.counts) > f.Max {
		return ErrTooMany
	}
	if f.Limit > 0 && len(f.counts) > maxCounted {
		f.prune(maxCounted / 2)
	}
	return nil
}

// prune keeps the n most frequent words; ties are broken alphabetically.
func (f *CategoryFitter) prune(n int) {
	words := slices.SortedFunc(maps.Keys(f.counts), func(a, b string) int {
		return cmp.Or(cmp.Compare(*f.counts[b], *f.counts[a]), strings.Compare(a, b))
	})
	for _, w := range words[min(n, len(words)):] {
		delete(f.counts, w)
		delete(f.plain, cell.Visible(w))
	}
	f.pruned = true
}

func (f *CategoryFitter) visible(word string) string {
	if f.Exact {
		return word
	}
	return cell.Visible(word)
}

// dropSpellings keeps only one of each group of values that look the same. It prefers the value without invisible
// characters, and otherwise the first in sorted order.
func (f *CategoryFitter) dropSpellings() {
	kept := map[string]bool{}
	for _, w := range slices.Sorted(maps.Keys(f.counts)) {
		if plain := cell.Visible(w); plain != w {
			if kept[plain] || f.counts[plain] != nil {
				delete(f.counts, w)
			}
			kept[plain] = true
		}
	}
}

// Fit implements Fitter.
func (f *CategoryFitter) Fit(c *shard.Column, _ *shard.Fit) {
	if len(f.plain) > 0 {
		f.dropSpellings()
	}
	if f.Limit > 0 && len(f.counts) > f.Limit {
		f.prune(f.Limit - 1)
	}
	words := make(map[string]bool, len(f.counts))
	for w := range f.counts {
		words[w] = true
	}
	c.Categories, c.Other = sorted(words, f.visible), f.pruned
}

// Sorted returns the words in numeric order if all of them are numbers, and in lexicographic order otherwise. If
// several words are different spellings of the same value, only one is kept.
func Sorted(words map[string]bool) []string { return sorted(words, cell.Visible) }

func sorted(words map[string]bool, visible func(string) string) []string {
	out := slices.Sorted(maps.Keys(words))
	kept := make(map[string]bool, len(out))
	out = slices.DeleteFunc(out, func(w string) bool {
		plain := cell.Canonical(visible(w))
		again := kept[plain] || w != plain && words[plain]
		kept[plain] = kept[plain] || !again
		return again
	})
	type number struct {
		word  string
		value float64
	}
	numbers := make([]number, len(out))
	for i, w := range out {
		v, err := strconv.ParseFloat(w, 64)
		if err != nil || math.IsNaN(v) {
			return out
		}
		numbers[i] = number{w, v}
	}
	slices.SortFunc(numbers, func(a, b number) int { return cmp.Or(cmp.Compare(a.value, b.value), strings.Compare(a.word, b.word)) })
	for i, n := range numbers {
		out[i] = n.word
	}
	return out
}

// spellings returns two normalized forms of a category, by which other spellings of it are matched. The first is its
// plain form. The second usually also lacks a trailing period, which some files append to every label.
func spellings(word string) [2]string {
	plain := cell.Key(word)
	// Programs write booleans with different capitalization.
	if unicode15.EqualFold(plain, "true") || unicode15.EqualFold(plain, "false") {
		return [2]string{plain, unicode15.ToLower(plain)}
	}
	// Polars writes times of day with nine decimal places, so remove trailing zeros.
	if clock, zeros, ok := strings.Cut(plain, "."); ok && len(clock) == len("13:45:00") && clock[2] == ':' && clock[5] == ':' {
		return [2]string{plain, strings.TrimSuffix(clock+"."+strings.TrimRight(zeros, "0"), ".")}
	}
	// Normalize negative numbers too, so that -1.0 matches -1.
	if digits, negative := strings.CutPrefix(plain, "-"); negative && cell.Canonical(digits) != digits {
		return [2]string{plain, "-" + cell.Canonical(digits)}
	}
	return [2]string{plain, strings.TrimSuffix(plain, ".")}
}
