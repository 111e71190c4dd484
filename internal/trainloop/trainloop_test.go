package trainloop

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// recorder notes the calls of a loop. Its first commits ask to repeat the step.
type recorder struct {
	Learner
	calls   []string
	repeats int
}

func (r *recorder) note(call ...any) { r.calls = append(r.calls, fmt.Sprint(call...)) }

func (r *recorder) Gradient(b *nn.Batch, _ func(int)) error {
	r.note("gradient", b.Lanes)
	return nil
}

func (r *recorder) Commit() (nn.Outcome, error) {
	r.note("commit")
	r.repeats--
	return nn.Outcome{Repeat: r.repeats >= 0}, nil
}

type recordedReplicas struct{ *recorder }

func (r recordedReplicas) Rewind() { r.note("rewind") }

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
		"a step":          {false, 1, 0, "gradient[3 5] commit", nil},
		"a repeated step": {false, 1, 1, "gradient[3 5] commit again gradient[3 5] commit", nil},
		"a round":         {true, 2, 0, "rewind step[3] 0 step[3] 1 step[5] 0 step[5] 1 gradient[] commit rewind", nil},
		"a failed round":  {true, 3, 0, "rewind step[3] 0 step[3] 1 rewind", errLost},
	} {
		r := &recorder{repeats: c.repeats}
		l := Loop{Learner: r, Lanes: []int{3, 5}, Repeating: func(bool) { r.note("again") }}
		l.Read = func(lanes []int, step int) (*nn.Batch, error) {
			if step == 2 {
				return nil, errLost
			}
			return &nn.Batch{Lanes: lanes, Step: step}, nil
		}
		if c.local {
			l.Learner = recordedReplicas{r}
		}
		outcome, err := l.Update(c.steps)
		if got := strings.Join(r.calls, " "); got != c.want || outcome.Repeat || !errors.Is(err, c.err) {
			t.Errorf("%s: calls %q, %+v, %v; want %q and %v", name, got, outcome, err, c.want, c.err)
		}
	}
}
