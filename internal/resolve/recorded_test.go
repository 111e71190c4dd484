package resolve_test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// digest identifies the text of a resolved job.
func digest(spec *job.Spec) string { return fmt.Sprintf("%.6x", sha256.Sum256(spec.Canonical())) }

// recordedCase is one of allJobs with overrides, and the digest that release 0.7 gives it.
type recordedCase struct {
	name, digest, job string
	overrides         []string
}

// recordedCases reads a file that nobody regenerates.
func recordedCases(t *testing.T) (all []recordedCase) {
	text, err := os.ReadFile("testdata/release-0.7.txt")
	noError(t, err)
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		all = append(all, recordedCase{strings.Join(fields[1:], " "), fields[0], fields[1], fields[2:]})
	}
	return all
}

func TestJobsResolveAsInRelease07(t *testing.T) {
	t.Parallel()
	root, jobs := newRoot(t), allJobs(t)
	for _, c := range tier.Sample(t, tier.CI, 4, recordedCases(t)) {
		t.Run(c.name, func(t *testing.T) {
			trial := defaults.Mark{Version: defaults.Release07}.AddTo([]byte(jobs[c.job]))
			spec := resolved(t, root, string(trial), c.overrides...).Spec
			if got := digest(spec); got != c.digest {
				t.Errorf("the digest is %s, want %s:\n%s", got, c.digest, spec.Canonical())
			}

			// That release stored it without a mark.
			if again := resolved(t, root, string(spec.Canonical())).Spec; digest(again) != digest(spec) {
				t.Errorf("the stored job\n%s\nbecomes\n%s", spec.Canonical(), again.Canonical())
			}
		})
	}
}
