package answers

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/heldout"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const (
	// Of the first candidates records, up to maxChanges show an answer that changed, in four texts of
	// at most excerpt characters.
	candidates, maxChanges, excerpt = 64, 5, 300
	changeWords                     = 4 * excerpt

	// An answer may have twice the tokens of the expected one, and spareTokens more.
	spareTokens = 32
	// Round is the number of prompts that are worth collecting for one call of Writer.Write.
	Round = 256
)

// Study scores the answers of the start model and the tuned one, if the job asks for it.
func Study(j *heldout.Job) heldout.Study {
	if _, ok := j.Spec.Data.Options.(*dataset.Language); !ok || j.Spec.ScoreAnswers == 0 || len(j.HeldOut) == 0 {
		return nil
	}
	return func(r *heldout.Result, sum heldout.Sum) error {
		w, err := NewWriter(j.Spec, j.Train)
		if err != nil {
			return err
		}
		s := NewScorer(w, 0)
		err = sum(&heldout.Accumulator{Split: j.HeldOut[len(j.HeldOut)-1].Split, Words: s.words, Finish: s.Answer,
			Add: func(b *nn.Batch, _ heldout.Predict) error {
				for row, record := range b.Records[:b.Len()] {
					if record < int64(j.Spec.ScoreAnswers) {
						s.Add(b, row, int(record))
					}
				}
				return nil
			}})
		if r.Answers = s.Result(); r.Answers != nil {
			r.Changed, r.Answers.Changed = r.Answers.Changed, nil
		}
		return err
	}
}

// Scorer compares generated answers with those of labelled records. All its results are counts, or
// belong to one record, so scorers of different records can be summed.
type Scorer struct {
	writer    *Writer
	maxTokens int
	questions []question
	words     []int32
	// The parts of words: scoreWords for each model, and changeWords for each candidate, one for a character.
	model, start, changes []int32
}

// question is an answer of a record, with all tokens before it.
type question struct {
	record           int
	prompt, expected []int32
}

// NewScorer returns a scorer of answers of at most maxTokens; with 0, the expected answer sets the limit.
func NewScorer(w *Writer, maxTokens int) *Scorer {
	words := make([]int32, 2*scoreWords+candidates*changeWords)
	return &Scorer{writer: w, maxTokens: maxTokens, words: words, model: words[:scoreWords], start: words[scoreWords:][:scoreWords], changes: words[2*scoreWords:]}
}

// Add adds the answers in a row of a batch, which are the runs of tokens with a loss. A document has none: its loss
// begins at once.
func (s *Scorer) Add(b *nn.Batch, row, record int) {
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

// Answer lets the models answer what was added, and scores that.
func (s *Scorer) Answer(ctx context.Context, m heldout.Models) error {
	questions := s.questions
	if s.questions = nil; questions == nil {
		return nil
	}
	start, err := m.Start()
	if err != nil {
		return err
	}
	for round := range slices.Chunk(questions, Round) {
		prompts := make([]nn.Prompt, len(round))
		for i, q := range round {
			prompts[i] = nn.Prompt{Tokens: q.prompt, Limit: cmp.Or(s.maxTokens, 2*len(q.expected)+spareTokens)}
		}
		var before []Written
		after, err := s.writer.Write(ctx, m.Engine, m.Trained, prompts)
		if err == nil && start != nil {
			before, err = s.writer.Write(ctx, m.Engine, start, prompts)
		}
		if err != nil {
			return err
		}
		for i, q := range round {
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
func (s *Scorer) noteChange(q question, expected, start, model string) {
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

// Result returns the scores, or nil if the records had no answers.
func (s *Scorer) Result() *heldout.Answers {
	if s.model[0] == 0 {
		return nil
	}
	a := &heldout.Answers{Answers: int(s.model[0]), Scores: scoresOf(s.model, s.start)}
	for words := range slices.Chunk(s.changes, changeWords) {
		text := func(i int) string { return strings.TrimRight(string(words[i*excerpt:][:excerpt]), "\x00") }
		if words[0] != 0 && len(a.Changed) < maxChanges {
			a.Changed = append(a.Changed, heldout.Change{Prompt: text(0), Expected: text(1), Start: text(2), Model: text(3)})
		}
	}
	return a
}
