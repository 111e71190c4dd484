package trainloop

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// recorder notes the calls of a loop. Its first calls of Settle ask to repeat the step.
type recorder struct {
	Trainer
	calls   []string
	repeats int
	awake   bool
}

func (r *recorder) KeepAwake(on bool) { r.awake = on }

func (r *recorder) note(call ...any) {
	if !r.awake {
		r.calls = append(r.calls, "(not kept awake)")
	}
	r.calls = append(r.calls, fmt.Sprint(call...))
}

func (r *recorder) Gradient(b *nn.Batch, _ func(int)) error {
	r.note("gradient", b.Lanes)
	return nil
}

func (r *recorder) Settle() (nn.Outcome, error) {
	r.note("settle")
	r.repeats--
	return nn.Outcome{Repeat: r.repeats >= 0}, nil
}

func (r *recorder) Apply() (nn.Outcome, error) {
	r.note("apply")
	return nn.Outcome{}, nil
}

func (r *recorder) Compute(int) error {
	r.note("muon")
	return nil
}

func (r *recorder) Directions(int) []nn.Directions { return []nn.Directions{r} }
func (*recorder) Parts() [][]int32                 { return make([][]int32, 1) }
func (*recorder) Buckets() []nn.Bucket             { return nil }
func (*recorder) Stats() []int32                   { return nil }
func (*recorder) Probing() bool                    { return false }
func (*recorder) Finite() bool                     { return true }

type recordedReplicas struct{ *recorder }

func (r recordedReplicas) Rewind() { r.note("rewind") }

func (r recordedReplicas) Commit() (nn.Outcome, error) {
	r.note("commit")
	return nn.Outcome{}, nil
}

func (r recordedReplicas) Step(b *nn.Batch) error {
	r.note("step", b.Lanes, b.Step)
	return nil
}

func TestOrderOfCalls(t *testing.T) {
	errLost := errors.New("lost")
	for name, c := range map[string]struct {
		local          bool
		steps, repeats int
		want           string
		err            error
	}{
		"a step":          {false, 1, 0, "gradient[3 5] settle muon apply", nil},
		"a repeated step": {false, 1, 1, "gradient[3 5] settle gradient[3 5] settle muon apply", nil},
		"a round":         {true, 2, 0, "rewind step[3] 0 step[3] 1 step[5] 0 step[5] 1 gradient[] commit rewind", nil},
		"a failed round":  {true, 3, 0, "rewind step[3] 0 step[3] 1 rewind", errLost},
	} {
		r := &recorder{repeats: c.repeats}
		l := New(r, nil, Source{Lanes: []int{3, 5}})
		l.Read = func(lanes []int, step int) (*nn.Batch, error) {
			if step == 2 {
				return nil, errLost
			}
			return &nn.Batch{Lanes: lanes, Step: step}, nil
		}
		if c.local {
			l = New(r, recordedReplicas{r}, l.Source)
		}
		outcome, err := l.Update(c.steps)
		if got := strings.Join(r.calls, " "); got != c.want || outcome.Repeat || !errors.Is(err, c.err) {
			t.Errorf("%s: calls %q, %+v, %v; want %q and %v", name, got, outcome, err, c.want, c.err)
		}
		if r.awake {
			t.Errorf("%s: the threads are still kept awake", name)
		}
	}
}
