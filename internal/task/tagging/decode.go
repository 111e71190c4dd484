package tagging

import (
	"context"
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/domain/entity"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// describe sets Output.Tags for an output that predicts a tag for each word.
func describe(o *answer.Output, of nn.ModelOutput) {
	if of.Target.Along == dataset.TaggedInput {
		o.Tags, o.Size = of.Target.Names, 0
	}
}

func decoder(m task.Model) (task.Decode, error) {
	names := m.Outputs()[0].Tags
	if names == nil {
		return nil, nil
	}
	return func(ctx context.Context, net task.Network, b *task.Batch) error {
		return tag(ctx, net, names, b.Answers, b.Limit)
	}, nil
}

// window is a part of a sentence that fits into the model's context. Its field words holds the predictions for the
// whole sentence, and is shared by all windows of that sentence.
type window struct {
	dataset.Window
	words []answer.Span
}

// tag predicts the tags and entities of sentences. It runs the network on a limited number of windows at a time.
func tag(ctx context.Context, net task.Network, names []string, answers []task.Pending, maxWindows int) error {
	var windows []window
	for i := range answers {
		a := &answers[i]
		if a.Err != nil {
			continue
		}
		if a.Sentence == nil {
			return errors.New("cannot predict tags for a dataset that was already tokenized for training, because it no longer contains " +
				"the words; predict from a data file instead")
		}
		a.Words = make([]answer.Span, len(a.Sentence.Words))
		for j, w := range a.Sentence.Words {
			a.Words[j] = answer.Span{Text: w.Text, Start: w.Start, End: w.End, Target: w.Tag}
		}
		for _, w := range a.Sentence.Windows {
			windows = append(windows, window{w, a.Words})
		}
	}
	for batch := range slices.Chunk(windows, maxWindows) {
		// Check for cancellation in each batch, because one text may have thousands of windows.
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := tagWindows(net, names, batch); err != nil {
			return err
		}
	}
	tags := entity.Parse(names)
	for i := range answers {
		if a := &answers[i]; a.Err == nil && tags != nil {
			a.Entities = entities(a.Sentence.Text, a.Words, func(name string) entity.Tag { return tags[slices.Index(names, name)] })
		}
	}
	return nil
}

// tagWindows runs the network on a batch of windows, and stores the predicted tag of each word that a window is
// responsible for.
func tagWindows(net task.Network, names []string, windows []window) error {
	tokens := nn.Column{Offsets: []int{0}}
	for _, w := range windows {
		tokens.I32 = append(tokens.I32, w.Tokens...)
		tokens.Offsets = append(tokens.Offsets, len(tokens.I32))
	}
	return net.Run(len(windows), func(e *nn.Executor) error {
		if _, err := e.Predict(&nn.Batch{Inputs: []nn.Column{tokens}}, len(windows)); err != nil {
			return err
		}
		y, width := e.Output(0).F32, len(names)
		for i, w := range windows {
			for at, word := range w.Words {
				if word >= 0 {
					best, probabilities := net.Probabilities(y[(tokens.Offsets[i]+at)*width:][:width])
					w.words[word].Tag, w.words[word].Probability = names[best], probabilities[best]
				}
			}
		}
		return nil
	})
}

// entities returns the named entities that the tags of a text's words mark. Words without a tag are skipped, as they
// are in the metrics.
func entities(text string, words []answer.Span, parse func(tag string) entity.Tag) []answer.Span {
	words = slices.DeleteFunc(slices.Clone(words), func(w answer.Span) bool { return w.Tag == "" })
	tags, characters, all := make([]entity.Tag, len(words)), []rune(text), []answer.Span{}
	for i, w := range words {
		tags[i] = parse(w.Tag)
	}
	for _, s := range entity.Spans(tags) {
		e := answer.Span{Tag: s.Type, Start: words[s.Start].Start, End: words[s.End-1].End}
		for _, w := range words[s.Start:s.End] {
			e.Probability += w.Probability
		}
		e.Text, e.Probability = string(characters[e.Start:e.End]), e.Probability/float64(s.End-s.Start)
		all = append(all, e)
	}
	return all
}
