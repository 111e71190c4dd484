package language

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const (
	// Of the first candidates records of the sample, up to maxChanges show an answer that changed, in four texts of
	// at most excerpt characters.
	candidates, maxChanges, excerpt = 64, 5, 300
	changeWords                     = 4 * excerpt

	// An answer may have twice the tokens of the expected one, and spareTokens more.
	spareTokens = 32
)

// scorer compares generated answers with those of a random sample of labelled records. All its results are counts, or
// belong to one record, so the words of scorers that got different records can be summed.
type scorer struct {
	writer    *Writer
	sample    []int64 // of the records
	records   int64
	maxTokens int
	questions []question
	words     []int32
	// The parts of words: scoreWords for each model, and changeWords for each candidate, one for a character.
	model, start, changes []int32
}

// question is an answer of a record, with all tokens before it.
type question struct {
	record           int // in the sample
	prompt, expected []int32
}

// newScorer returns a scorer for n of the records, which have answers and ascend. An answer has at most maxTokens; with 0,
// the expected one sets the limit.
func newScorer(w *Writer, n int, records []int64, maxTokens int) *scorer {
	chosen := sample(w.seed, n, int64(len(records)))
	for i, at := range chosen {
		chosen[i] = records[at]
	}
	words := make([]int32, 2*scoreWords+candidates*changeWords)
	return &scorer{writer: w, sample: chosen, records: int64(len(records)), maxTokens: maxTokens,
		words: words, model: words[:scoreWords], start: words[scoreWords:][:scoreWords], changes: words[2*scoreWords:]}
}

// hasAnswer reports whether add would find an answer in a row of a batch.
func hasAnswer(b *nn.Batch, row int) bool {
	mask := b.Target(0).Mask[b.Input(0).Offsets[row]:b.Input(0).Offsets[row+1]]
	for i := 1; i < len(mask); i++ {
		if mask[i] != 0 && mask[i-1] == 0 {
			return true
		}
	}
	return false
}

// add adds the answers in a row of a batch, if its record is in the sample. They are the runs of tokens with a loss.
// A document has none: its loss begins at once.
func (s *scorer) add(b *nn.Batch, row int, number int64) {
	record, sampled := slices.BinarySearch(s.sample, number)
	if !sampled {
		return
	}
	from, to := b.Input(0).Offsets[row], b.Input(0).Offsets[row+1]
	text, next, mask := b.Input(0).I32[from:to], b.Target(0).I32[from:to], b.Target(0).Mask[from:to]
	for i := 1; i < len(mask); i++ {
		if mask[i] == 0 || mask[i-1] != 0 {
			continue
		}
		n := slices.Index(mask[i:], 0)
		if n < 0 {
			n = len(mask) - i
		}
		s.questions = append(s.questions, question{record, slices.Clone(text[:i+1]), slices.Clone(next[i:][:n])})
	}
}

// answer lets the models answer what was added, and scores that.
func (s *scorer) answer(ctx context.Context, m heldout.Models) error {
	questions := s.questions
	if s.questions = nil; questions == nil {
		return nil
	}
	start, err := m.Start()
	if err != nil {
		return err
	}
	for questions := range slices.Chunk(questions, round) {
		prompts := make([]nn.Prompt, len(questions))
		for i, q := range questions {
			prompts[i] = nn.Prompt{Tokens: q.prompt, Limit: cmp.Or(s.maxTokens, 2*len(q.expected)+spareTokens)}
		}
		var before []written
		after, err := s.writer.write(ctx, m.Engine, m.Trained, prompts)
		if err == nil && start != nil {
			before, err = s.writer.write(ctx, m.Engine, start, prompts)
		}
		if err != nil {
			return err
		}
		for i, q := range questions {
			want, got := replyOf(s.writer.decode(q.prompt, q.expected)), replyOf(after[i])
			if addScores(s.model, got, want); start != nil {
				old := replyOf(before[i])
				addScores(s.start, old, want)
				s.noteChange(q, want.text, old.text, got.text)
			}
		}
	}
	return nil
}

// noteChange keeps the first answer of a candidate that has changed.
func (s *scorer) noteChange(q question, expected, start, model string) {
	if q.record >= candidates || start == model || s.changes[q.record*changeWords] != 0 {
		return
	}
	prompt := []rune(cmp.Or(strings.TrimSpace(s.writer.tokenizer.Decode(lastTurn(q.prompt, s.writer.ends), true)), " "))
	if len(prompt) > excerpt {
		prompt = append([]rune("…"), prompt[len(prompt)-excerpt+1:]...)
	}
	for i, text := range [][]rune{prompt, []rune(expected), []rune(start), []rune(model)} {
		if len(text) > excerpt {
			text = append(text[:excerpt-1], '…')
		}
		copy(s.changes[q.record*changeWords+i*excerpt:], text)
	}
}

// lastTurn returns a prompt from its last message on: what follows the last end token but one.
func lastTurn(prompt, ends []int32) []int32 {
	seen := false
	for i, token := range slices.Backward(prompt) {
		if slices.Contains(ends, token) {
			if seen {
				return prompt[i+1:]
			}
			seen = true
		}
	}
	return prompt
}

// result returns the scores, or nil if the records had no answers.
func (s *scorer) result() *heldout.Answers {
	if s.model[0] == 0 {
		return nil
	}
	a := &heldout.Answers{Answers: int(s.model[0]), Sampled: len(s.sample), Records: s.records, Scores: scoresOf(s.model, s.start)}
	for words := range slices.Chunk(s.changes, changeWords) {
		text := func(i int) string { return strings.TrimRight(string(words[i*excerpt:][:excerpt]), "\x00") }
		if words[0] != 0 && len(a.Changed) < maxChanges {
			a.Changed = append(a.Changed, heldout.Change{Prompt: text(0), Expected: text(1), Start: text(2), Model: text(3)})
		}
	}
	return a
}
