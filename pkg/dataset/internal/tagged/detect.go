package tagged

import (
	"context"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/domain/entity"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
)

// detectedRows is the number of rows that Detect looks at.
const detectedRows = 200

// Detect returns the options that read a split if its beginning has a tag for each word, and else nil. The
// tags are in the column o.Target or, if that is "", in a usual one. Files that cannot be read have none.
// types are those that the job gives to columns.
func Detect(ctx context.Context, o Tagged, types map[string]string, e *core.Env, s core.Split) *Tagged {
	if src, err := e.Open(s.Path, s.Files.Path); err == nil {
		defer src.Close()
		if cached := parsecache.Of(ctx, "", e.Scope, src.OS); cached != nil {
			src.Prefix = cached.Head
		}

		if text, err := src.Text(ctx, o.Encoding, true); err == nil {
			head, _ := text.Peek(text.Size()) // a short file ends before
			if IsCoNLL(src.Name) || looksLikeCoNLL(head) {
				return &o
			}
			if !slices.Contains(head, '[') { // it has no lists, and need not be parsed
				return nil
			}
		}
	}
	names, columns := sampleLists(ctx, &o, e, s)
	targets := tagColumns()
	if o.Target != "" {
		targets = []string{o.Target}
	}
	readsText := slices.Contains(slices.Collect(maps.Values(types)), core.ColText)
	for _, target := range targets {
		for _, words := range slices.Concat(wordColumns(), names) {
			if words == target || types[words] == core.ColIgnore || types[words] == "" && readsText { // the job learns from other columns
				continue
			}
			if areTags(columns[target], columns[words], types[words] == core.ColText || slices.Contains(wordColumns(), words)) {
				o.Words, o.Target = words, target
				return &o
			}
		}
	}
	return nil
}

// sampleLists returns the columns of a table, and the first rows of those that hold lists.
func sampleLists(ctx context.Context, o *Tagged, e *core.Env, s core.Split) (names []string, columns map[string][][]string) {
	rows, err := o.openTable(ctx, e, s)
	if err != nil {
		return nil, nil
	}
	defer rows.Close()
	columns = map[string][][]string{}
	for n := 0; n < detectedRows && rows.Next() == nil; n++ {
		for at, name := range rows.Names {
			if list, err := parseList(rows.Field(at)); err == nil && len(columns[name]) == n {
				columns[name] = append(columns[name], list)
			}
		}
	}
	return rows.Names, columns
}

// areTags reports whether lists are the tags of words, and not sets of labels or vectors: nearly all are as
// long as the words, which are not numbers, and they mark entities, as B-PER does. If the words are known to be
// a sentence, and not any items, a repeated tag or a prefix alone is enough.
func areTags(tags, words [][]string, isSentence bool) bool {
	fitting, repeats, lettered := 0, false, false
	for i := range min(len(tags), len(words)) {
		if len(tags[i]) == len(words[i]) {
			fitting++
		}
		repeats = repeats || len(slices.Compact(slices.Sorted(slices.Values(tags[i])))) < len(tags[i])
		lettered = lettered || slices.ContainsFunc(words[i], func(w string) bool { return w != "" && w[0] > '9' })
	}
	all := entity.Parse(slices.Concat(tags...))
	typed := slices.ContainsFunc(all, func(t entity.Tag) bool { return t.Type != "" && t.Type != "_" })
	return lettered && 4*fitting >= 3*len(tags) && (typed || isSentence && (repeats || all != nil))
}
