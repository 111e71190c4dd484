package dataset

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tagged"
)

// TaggedInput is the name of the network's input in the data format "tagged", which has a tag for each word.
const TaggedInput = tagged.Input

// IsCoNLL reports whether a file has the name of a CoNLL file, such as train.conll or train.conllu.gz.
func IsCoNLL(name string) bool { return tagged.IsCoNLL(name) }

// AsTagged detects token classification data in a spec of format csv or language. If the training file below root has a
// tag for each word, it returns the options for reading it in format tagged. It returns nil for other data, and if the
// file cannot be read.
func (s Spec) AsTagged(ctx context.Context, root string) *Tagged {
	var given Tagged
	var types map[string]string
	switch o := s.Options.(type) {
	case *Language:
		given.Encoding = o.Encoding
	case *CSV:
		types = o.Columns
		kind := types[o.Target]
		given.Target, given.Encoding = o.Target, o.Encoding
		if len(o.Targets) > 1 || o.Target == "" || kind != "" && kind != core.ColList {
			return nil
		}
	default:
		return nil
	}
	train, _, _ := s.splits()
	return tagged.Detect(ctx, given, types, core.NewEnv(root, s.Scope), train)
}

// Tags returns the tags of a spec in format tagged. If the options do not list them, it collects them from the training
// file below root.
func (s Spec) Tags(ctx context.Context, root string) ([]string, error) {
	o, ok := s.Options.(*Tagged)
	if !ok {
		return nil, &Error{Path: "data.format", Msg: "data of format " + s.Format + " has no tags; token classification requires the format tagged"}
	}
	if len(o.Tags) > 0 {
		return o.Tags, nil
	}
	train, _, _ := s.splits()
	tags, err := tagged.TagsOf(ctx, o, s.env(root), train)
	return tags, core.Public(err)
}
