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
	// The report shows up to maxChanges examples of answers that training has changed. The constant candidates is how
	// many records at the start of the sample are searched for them. Each example has four texts (prompt, expected,
	// before and after), and excerpt is the maximum length of each text in characters.
	candidates, maxChanges, excerpt = 64, 5, 300
	changeWords                     = 4 * excerpt

	// By default, a generated answer may have twice as many tokens as the expected answer, plus spareTokens.
	spareTokens = 32
)

// scorer generates answers for a random sample of labeled records, and compares them with the expected answers. It
// keeps its results in a vector of integers, each of which is a count or belongs to one record. The vectors of workers
// that scored different records can therefore be summed.
type scorer struct {
	writer    *Writer
	sample    []int64 // indexes of the sampled records, in ascending order
	records   int64
	maxTokens int
	questions []question
	words     []int32
	// These fields are slices of the scorer's result vector, words. The fields model and start hold the score counters
	// of the trained and the initial model. The field changes holds the texts of the example answers, with one element
	// per character.
	model, start, changes []int32
}

// question is one expected answer in a record, together with all tokens before it as the prompt.
type question struct {
	record           int // record is the position of the question's record in the random sample of records that are scored.
	prompt, expected []int32
}

// newScorer returns a scorer for a random sample of n records. records lists the indexes of all records that contain an
// answer, in ascending order. maxTokens limits the length of a generated answer. If it is 0, the limit depends on the
// expected answer's length.
func newScorer(w *Writer, n int, records []int64, maxTokens int) *scorer {
	chosen := sample(w.seed, n, int64(len(records)))
	for i, at := range chosen {
		chosen[i] = records[at]
	}
	words := make([]int32, 2*scoreWords+candidates*changeWords)
	return &scorer{writer: w, sample: chosen, records: int64(len(records)), maxTokens: maxTokens,
		words: words, model: words[:scoreWords], start: words[scoreWords:][:scoreWords], changes: words[2*scoreWords:]}
}

// hasAnswer reports whether a row of a batch contains an answer. An answer is a run of tokens that count toward the
// loss, preceded by a prompt.
func hasAnswer(b *nn.Batch, row int) bool {
	mask := b.Target(0).Mask[b.Input(0).Offsets[row]:b.Input(0).Offsets[row+1]]
	for i := 1; i < len(mask); i++ {
		if mask[i] != 0 && mask[i-1] == 0 {
			return true
		}
	}
	return false
}

// add queues the answers in one row of a batch for scoring, if the row's record is in the random sample. An answer is a
// run of tokens that count toward the loss, preceded by tokens that do not. A plain document has no answer, because its
// loss starts at the first token.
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

// answer generates answers to all queued prompts with the trained model and, if available, the initial model, and
// scores them.
func (s *scorer) answer(ctx context.Context, m heldout.Models) error {
	questions := s.questions
	s.questions = nil
	if questions == nil {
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
			addScores(s.model, got, want)
			if start != nil {
				old := replyOf(before[i])
				addScores(s.start, old, want)
				s.noteChange(q, want.text, old.text, got.text)
			}
		}
	}
	return nil
}

// noteChange stores an example of an answer that training has changed. It keeps at most one example per record, and
// only for the first records of the sample.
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

// lastTurn returns the part of a prompt that starts with its last message, which is everything after the second-to-last
// end token.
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
