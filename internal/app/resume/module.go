package resume

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/job"
)

// moduleWeights is the file of start weights in the jobs of lockstep.torch.
const moduleWeights = "start.safetensors"

// ofFit reports whether lockstep.torch.fit wrote a job. Each call has a new temporary folder, so the source identifies nothing.
func (j Job) ofFit() bool {
	return strings.HasPrefix(filepath.Base(filepath.Dir(j.Source)), "lockstep-") && strings.Contains(j.Spec, moduleWeights)
}

// mentionModule says, once, why a call of fit does not continue the last interrupted training of a module of the same class.
func (s Store) mentionModule(n *Successor) {
	for _, t := range s.list() {
		if !t.Job.ofFit() || t.Job.Source == n.Job.Source || t.Job.same(n.Job) || t.has(mentionedFile) {
			continue
		}
		old, err := n.decode(t, t.Job.Spec)
		if err != nil || old.Name != n.Spec.Name || t.claim() != nil {
			continue
		}

		from := "the beginning"
		if n.Spec.Start.Optimizer {
			from = "the script's weights and optimizer state"
		}

		s.Say(fmt.Sprintf("starting from %s, and not from the interrupted training of %s: %s\n  its checkpoint stays in %s for %d days; %s",
			from, old.Name, n.Job.changes(t.Job), t.dir, maxAge/(24*time.Hour), moduleAdvice(t, old, n.Spec)))
		_, _ = os.WriteFile(t.path(mentionedFile), nil, 0o600), t.lock.Close() // at worst it is mentioned again
		return
	}
}

// moduleAdvice says what a script needs to continue a training. The seed of its job follows from the start weights.
func moduleAdvice(t *Training, old, now *job.Spec) string {
	switch {
	case t.ofOtherRelease():
		return "another release began it, which reads loaders or modules differently; to keep that work, press Ctrl-C, and finish it with that release"
	case old.Seed != now.Seed && now.Start.Optimizer:
		return "that is expected if the script has loaded a checkpoint of its own"
	case old.Seed != now.Seed:
		return "a script continues only with the same start weights, so call torch.manual_seed before you create the module"
	}
	return "a script continues only with the same settings and batches, so seed every generator that its data use"
}
