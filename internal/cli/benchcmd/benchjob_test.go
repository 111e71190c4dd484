package benchcmd

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/workflow/jobbench"
)

// A short measurement can report a limit that a long job does not have. The output says how to confirm such a limit.
func TestTrialsAdviseMeasuringAgain(t *testing.T) {
	for _, c := range []struct {
		limit            jobbench.Limit
		straggler        string
		moreSteps, again bool
	}{
		{limit: jobbench.Link},
		{limit: jobbench.Data, moreSteps: true},
		{limit: jobbench.Straggler, straggler: "w1", again: true},
	} {
		var trial jobbench.Trial
		trial.Limit, trial.Straggler = c.limit, c.straggler
		var out strings.Builder
		err := printTrials(&out, jobbench.Report{Trials: []jobbench.Trial{trial}}, false)
		if err != nil || strings.Contains(out.String(), "more --steps") != c.moreSteps || strings.Contains(out.String(), "measure again") != c.again {
			t.Errorf("%s: %v\n%s", c.limit, err, &out)
		}
	}
}
