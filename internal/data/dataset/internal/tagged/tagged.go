package tagged

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Tagged holds the options of data for token classification with a pretrained text encoder. The data are sentences in
// which each word has a tag.
type Tagged struct {
	// Words and Target are the columns that hold the words and their tags. If one is "", a column with a conventional
	// name is used.
	Words, Target string
	// Tags lists the class names in order. A numeric tag in the data is an index into this list. If Tags is nil, the
	// names are taken from the data.
	Tags []string
	// Encoding is the character encoding of the files. If it is "", the encoding is detected.
	Encoding string
	// Tokenizers specifies the model's tokenizer, including the maximum number of tokens in a window.
	Tokenizers []core.Tokenizer
}

// These are the names of this data format, and of the model input and the target that it produces.
const (
	Name   = "tagged"
	Input  = "words"
	target = "tags"
)

// maxTags is the maximum number of classes. More distinct tags suggest that the wrong column was chosen.
const maxTags = 10_000

// Reader implements Options. It is for package dataset; programs do not call it.
func (o *Tagged) Reader() core.Reader {
	return core.Reader{Fit: o.fit, Planes: planes, Load: o.load, Each: o.each, Values: o.values, Hooks: o.hooks()}
}

// Format returns the catalog entry of the "tagged" format, with its job fields and their decoder.
func Format() core.Format {
	return core.Format{
		Entry: nn.Entry{
			Name: Name,
			Summary: "tagged words, for token classification with a pretrained text encoder. The data can be CoNLL or CoNLL-U files, or a table such " +
				"as JSON Lines or Parquet with a list of words and a list of tags in each row",
			Fields: append(core.FilesFields("path"), core.EncodingField(),
				nn.Field{Name: "words", Type: nn.TypeText, Summary: "the column with the words. The default is `tokens` or `words` in a table, the first " +
					"column in CoNLL, and FORM in CoNLL-U"},
				nn.Field{Name: "target", Type: nn.TypeText, Summary: "the column with the tags. The default is `ner_tags`, `tags` or `labels` in a table, " +
					"the last column in CoNLL, and UPOS in CoNLL-U. For a CoNLL file, give a quoted column number such as \"2\" (counted from 1), `pos` or `chunk` " +
					"for CoNLL-2003, or the name of a CoNLL-U field"},
				nn.Field{Name: "tags", Type: nn.TypeTexts, Summary: "the names of all tags, in the order of their numbers. By default, the names come " +
					"from the metadata of a Parquet file, or else from the training data"},
				nn.Field{Name: "length", Type: nn.TypeInteger, Min: core.Bound(4), Max: core.Bound(1 << 16),
					Summary: "the maximum number of tokens per record. The default is the pretrained model's limit. A longer sentence is read in overlapping windows"},
				nn.Field{Name: "splitter", Type: nn.TypeInteger, Min: core.Bound(core.ExactSplitter), Max: core.Bound(core.ContentSplitter),
					Summary: "the version of the algorithm that splits records at random, as in `csv`. This format has no version 1"},
				core.UnseenField(), core.TokenizersField()),
		},
		Decode: func(a nn.Args, bad core.Reporter) core.Options {
			core.CheckEncoding(a.Text("encoding"), bad)
			tags := a.Texts("tags")
			if distinct := slices.Compact(slices.Sorted(slices.Values(tags))); len(distinct) < len(tags) || len(tags) > maxTags || slices.Contains(tags, "") {
				bad("tags", "the list may have at most %d tag names, which must be distinct and not empty", maxTags)
			}
			return &Tagged{Words: a.Text("words"), Target: a.Text("target"), Tags: tags, Encoding: a.Text("encoding"), Tokenizers: core.DecodeTokenizers(a)}
		},
	}
}

func (o *Tagged) fit(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (_ *core.Table, err error) {
	tags := o.Tags
	if len(tags) == 0 {
		if tags, err = TagsOf(ctx, o, e, s); err != nil {
			return nil, err
		}
	}
	return nil, LayOut(m, tags)
}

// TagsOf returns all tags of a training file, including those of held-out sentences. The tags in the file's metadata
// come first. They are followed by any other tags that occur, sorted, with O first.
func TagsOf(ctx context.Context, o *Tagged, e *core.Env, s core.Split) (named []string, err error) {
	seen := map[string]bool{}
	err = o.read(ctx, e, s.Whole(), func(r *row) error {
		if named == nil {
			named = r.names
		}
		for _, tag := range r.Tags {
			seen[tag] = true
		}
		if r.err == nil && len(seen) > maxTags {
			return &core.Error{Path: "data.target", File: s.Files.Path, Msg: fmt.Sprintf("the tag column has more than %d different values; set data.target to the column with the tags", maxTags)}
		}
		return r.failure()
	})
	for _, name := range named {
		delete(seen, name)
	}
	delete(seen, untagged)
	number := func(tag string) int {
		if tag == "O" {
			return -1
		}
		n, _ := strconv.Atoi(tag)
		return n
	}
	others := slices.SortedFunc(maps.Keys(seen), func(a, b string) int { return cmp.Or(cmp.Compare(number(a), number(b)), strings.Compare(a, b)) })
	if err == nil && len(named)+len(others) == 0 {
		err = &core.Error{Path: s.Path, File: s.Files.Path, Msg: "no tagged words were found; check the file and the settings skip and take"}
	}
	return slices.Concat(named, others), err
}

// LayOut stores the model's input, its target and the record layout in the manifest, for the given tags. m.Fit must
// already contain the loaded tokenizer.
func LayOut(m *shard.Manifest, tags []string) (err error) {
	t := m.Fit.TokenizerOf(Input)
	if t == nil || t.Loaded == nil {
		return &core.Error{Path: "data.format", Msg: "the format tagged requires a pretrained text encoder, as in " + remedy.Set("model", "hf://google-bert/bert-base-cased")}
	}
	m.Fit.Target = []shard.Column{{Name: target, Type: core.ColCategory, Categories: tags}}
	m.Input = shard.Input{
		Features: []shard.Feature{core.PretrainedFeature(t, []string{Input})},
		Targets:  []shard.Target{{Name: target, Kind: shard.Class, Classes: len(tags), Shape: []int{t.Length}, Along: Input}},
	}
	m.Planes, err = planes(m, true)
	return err
}

func planes(m *shard.Manifest, labelled bool) ([]shard.Plane, error) {
	t := m.Fit.TokenizerOf(Input)
	if t == nil || t.Loaded == nil || len(m.Fit.Target) != 1 || len(m.Input.Targets) != 1 || m.Input.Targets[0].Along != Input {
		return nil, errors.New("the model was not trained on data of format tagged; use the job that trained it")
	}
	all := []shard.Plane{
		{Role: shard.RoleTokens, Name: Input, Type: core.TokenType(t.Size), Count: t.Length, Variable: true},
		{Role: shard.RoleClass, Name: target, Type: shard.U16, Count: t.Length, Variable: true},
		{Role: shard.RoleMask, Name: target, Type: shard.U8, Count: t.Length, Variable: true},
	}
	if !labelled {
		return all[:1], nil
	}
	return all, nil
}
