package dataset

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/language"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/text"
)

const (
	// FirstText is the lowest token id that a [Coder] uses for ordinary text. Lower ids are special tokens.
	FirstText = text.FirstText
	// NoTemplate is the value of Language.Template that disables the chat template, so that a completion directly
	// follows its prompt.
	NoTemplate = language.NoTemplate
	// LanguageInput is the name of the network's input in the data format "language".
	LanguageInput = language.LanguageInput
)

// ErrGenerates means that a language model was asked to predict a target. Give it prompts instead.
var ErrGenerates = language.ErrGenerates

// HasExamples reports whether format language reads a file with this name as separate documents or conversations,
// regardless of its options. For CSV files the answer depends on the options, so use Language.HasExamples.
func HasExamples(name string) bool { return new(Language).HasExamples(name) }

// Frequent formats the first five words and their counts as a list. The second argument is the total number of distinct
// words, which may exceed len(words). If that total is more than five, the list ends with an ellipsis.
func Frequent(words []Count, exist int) string { return core.Frequent(words, exist) }

// HoldsChats reports whether the training file of format language is a CSV file with conversation columns, such as
// prompt and completion. If the training file is not CSV, it checks the test and validation files instead. Set
// Language.Table to read such files.
func (s Spec) HoldsChats(ctx context.Context, root string) bool {
	o, ok := s.Options.(*Language)
	train, _, _ := s.splits()
	return ok && language.HoldsChats(ctx, o, s.env(root), train, s.sets()[1:])
}

// CheckFirstRecord returns an error if the first training record of a spec in format language has no form that can be
// trained on. It returns nil for other formats.
func (s Spec) CheckFirstRecord(ctx context.Context, root string) error {
	o, ok := s.Options.(*Language)
	if !ok {
		return nil
	}
	train, _, _ := s.splits()
	return core.Public(language.CheckFirstRecord(ctx, o, s.env(root), train))
}
