package resolve_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestTheNotesOfAPlanExplainIt(t *testing.T) {
	t.Parallel()
	root := tuningRoot(t)
	for _, c := range []struct {
		sets, want []string
	}{
		{[]string{slowEight}, []string{"global_batch 512 (was 32)"}},
		{[]string{slowEight, "epochs=null", "steps=1680"}, []string{"epochs, ending within epoch 14)"}},
		{
			[]string{slowEight, "scale.machines=64", "scale.network=30Mbit"},
			[]string{"needs at least 100 steps, and allows at most 16 times the original batch of 32"},
		},
		{
			[]string{slowEight, "scale.adjust=[]", "epochs=null", "steps=300"},
			[]string{"keeps your global_batch, steps", "--adjust"},
		},
	} {
		j := resolved(t, root, tuningJob(), c.sets...)
		notes := strings.Join(j.Notes(), "\n")
		if planned := j.Spec.Scale.Planned; planned > 1 {
			c.want = append(c.want, fmt.Sprintf("GB with %d workers", planned))
		}
		for _, want := range c.want {
			if !strings.Contains(notes, want) {
				t.Errorf("%v: no %q in:\n%s", c.sets, want, notes)
			}
		}
	}
}
