package tagged

import (
	"context"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/domain/entity"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
)

// detectedRows is the number of rows that Detect looks at.
const detectedRows = 200

// Detect checks whether the beginning of a split looks like token classification data, with a tag for each word. If so,
// it returns the options that read the split. Otherwise, and for unreadable files, it returns nil.
//
// It looks for the tags in the column o.Target or, if that is "", in the columns with conventional names. types holds
// the column types that the job specifies.
//
// If the tags mark entities, as B-PER does, the column of words may have any name. With other tags, that column needs a
// conventional name such as "tokens", or the type text.
func Detect(ctx context.Context, o Tagged, types map[string]string, e *core.Env, s core.Split) *Tagged {
	if src, err := e.Open(s.Path, s.Files.Path); err == nil {
		defer src.Close()
		if cached := parsecache.Of(ctx, "", e.Scope, src.OS); cached != nil {
			src.Prefix = cached.Head
		}

		if text, err := src.Text(ctx, o.Encoding, true); err == nil {
			head, _ := text.Peek(text.Size()) // Ignore the error: Peek fails on a file that is shorter than the buffer.
			if IsCoNLL(src.Name) || looksLikeCoNLL(head) {
				return &o
			}
			if !slices.Contains(head, '[') { // Without a bracket the file has no lists, so there is no need to parse it.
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
			// Skip a column that the job does not use as its text input.
			if words == target || types[words] == core.ColIgnore || types[words] == "" && readsText {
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

// sampleLists returns the column names of a table, and the parsed values in the first rows of each column that holds
// lists.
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

// areTags reports whether one column of lists holds per-word tags for another, as opposed to label sets or vectors. At
// least three quarters of the tag lists must be as long as their word lists, the words must not all be numbers, and the
// tags must mark typed entities, as B-PER does.
//
// If isSentence is true, the caller already knows that the word lists are sentences. The tags then need not mark typed
// entities. It is enough that a tag repeats within a list, or that the tags are bare prefixes such as B and I.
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
