package resolve_test

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/testing/fedjob"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// The sample has one record, and an epoch 1,001 batches of 50.
func TestPlansOfFedJobs(t *testing.T) {
	root := t.TempDir()
	noError(t, fedjob.Write(root))
	text := strings.NewReplacer("lanes: 4\n", "", "dense: 8", "dense: 2048\n  - dense: 256").Replace(fedjob.Text)

	for adjust, joins := range map[string]bool{"scale.adjust=[lanes]": false, adjustAll: true} {
		spec, err := job.Decode("job.yaml", []byte(text), []string{"feed.steps_per_epoch=1001", "global_batch=50", "epochs=100", eight, adjust})
		noError(t, err)
		s := resolveScaled(t, root, spec).Spec

		factor := s.GlobalBatch / 50
		if s.GlobalBatch%50 != 0 || (factor > 1) != joins || s.FeedSteps != (1001+factor-1)/factor || impliedEdition(t, s) != 11 {
			t.Errorf("%s: epochs of %d batches of %d, in edition %d", adjust, s.FeedSteps, s.GlobalBatch, s.Edition)
		}
		if steps, _ := s.Length(s.FeedSteps); steps*factor < 100*1001 || joins && s.Scale.Planned < 2 {
			t.Errorf("%s: %d steps on %d machines", adjust, steps, s.Scale.Planned)
		}
	}
}

func TestAJobWithAWholeRecipeGetsNoNoteOnNamedSettings(t *testing.T) {
	root := t.TempDir()
	noError(t, fedjob.Write(root))
	text := strings.ReplaceAll(fedjob.Text, "lanes: 4\n", "")

	for adjust, want := range map[string]int{"scale.adjust=[]": 0, "scale.adjust=[global_batch]": 1} {
		spec, err := job.Decode("job.yaml", []byte(text), []string{"global_batch=50", "epochs=100", "optimizer={sgd: {lr: 0.1}}", eight, adjust})
		noError(t, err)
		if notes := defaults.Of(resolveScaled(t, root, spec).Spec).Notes; len(notes) != want {
			t.Errorf("%s: %q", adjust, notes)
		}
	}
}
