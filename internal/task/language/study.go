package language

import (
	"context"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// study returns the analysis that scores generated answers before and after fine-tuning. It returns nil unless the job
// sets score_answers and has held-out records. It scores the test set, or the validation set if there is no test set.
func study(j *heldout.Job) heldout.Study {
	if _, ok := j.Spec.Data.Options.(*dataset.Language); !ok || j.Spec.ScoreAnswers == 0 || len(j.HeldOut) == 0 {
		return nil
	}
	return func(r *heldout.Result, sum heldout.Sum) error {
		w, err := NewWriter(j.Spec.Name, j.Spec, j.Train)
		if err != nil {
			return err
		}
		data := j.HeldOut[len(j.HeldOut)-1]
		answered, err := answeredRecords(data.Split, data.Records, sum)
		if err != nil {
			return err
		}
		s := newScorer(w, j.Spec.ScoreAnswers, answered, 0)
		err = sum(&heldout.Accumulator{Split: data.Split, Words: s.words, Finish: s.answer, Add: func(b *nn.Batch, _ heldout.Predict) error {
			for row, record := range b.Records[:b.Len()] {
				s.add(b, row, record)
			}
			return nil
		}})
		r.Answers = s.result()
		if r.Answers != nil {
			r.Changed, r.Answers.Changed = r.Answers.Changed, nil
		}
		return err
	}
}

// answeredRecords returns the indexes of the records in a split that contain an answer. Each worker sets the bits for
// its own records in a bitmap, and the bitmaps are summed.
func answeredRecords(split shard.Split, total int64, sum heldout.Sum) (records []int64, err error) {
	const bits = 31
	words := make([]int32, total/bits+1)
	err = sum(&heldout.Accumulator{Split: split, Words: words, Add: func(b *nn.Batch, _ heldout.Predict) error {
		for row, record := range b.Records[:b.Len()] {
			if hasAnswer(b, row) {
				words[record/bits] |= 1 << (record % bits)
			}
		}
		return nil
	}})
	for record := range total {
		if words[record/bits]>>(record%bits)&1 != 0 {
			records = append(records, record)
		}
	}
	return records, err
}

// Score generates answers for a sample of n labeled records of a stream, and scores them as a job does after training.
// It reads the stream twice. maxTokens limits the length of an answer. If it is 0, the limit depends on the expected
// answer's length. The result is nil if the records contain no answers.
func (w *Writer) Score(ctx context.Context, records *dataset.Stream, lend Lend, n, maxTokens int) (*heldout.Answers, error) {
	b := records.NewBatch(1)
	each := func(f func(record int64)) error {
		record := int64(0)
		return records.Each(ctx, func(r *dataset.Record) error {
			records.Put(b, 0, r)
			f(record)
			record++
			return nil
		})
	}
	var answered []int64
	err := each(func(record int64) {
		if hasAnswer(b, 0) {
			answered = append(answered, record)
		}
	})
	if err != nil {
		return nil, err
	}
	s := newScorer(w, n, answered, maxTokens)
	err = each(func(record int64) { s.add(b, 0, record) })
	if err == nil {
		err = lend(func(m heldout.Models) error { return s.answer(ctx, m) })
	}
	return s.result(), err
}

// sample returns n distinct random numbers below total, in ascending order, or all of them if there are fewer. Every
// subset is equally likely (Floyd's algorithm).
func sample(seed uint64, n int, total int64) []int64 {
	const purpose = philox.Window | 1 // Use a random stream that training does not use.
	random, chosen := philox.New(seed, purpose, 0, 0, 0), map[int64]bool{}
	for last := max(total-int64(n), 0); last < total; last++ {
		block := random.Block(uint64(last))
		i := int64((uint64(block[0])<<32 | uint64(block[1])) % uint64(last+1))
		if chosen[i] {
			i = last
		}
		chosen[i] = true
	}
	return slices.Sorted(maps.Keys(chosen))
}
