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

// recordedCase is one of allJobs with overrides, and the digest that a release gives it.
type recordedCase struct {
	name, digest, job string
	overrides         []string
}

// recordedCases reads a file that nobody regenerates.
func recordedCases(t *testing.T, v defaults.Version) (all []recordedCase) {
	text, err := os.ReadFile("testdata/release-" + v.Release() + ".txt")
	noError(t, err)
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		all = append(all, recordedCase{strings.Join(fields[1:], " "), fields[0], fields[1], fields[2:]})
	}
	return all
}

func TestJobsResolveAsInTheirRelease(t *testing.T) {
	t.Parallel()
	root := newRoot(t)
	for _, v := range []defaults.Version{defaults.Release07, defaults.Release08, defaults.Release09, defaults.Release010, defaults.Release011} {
		t.Run(v.Release(), func(t *testing.T) {
			cases := recordedCases(t, v)
			if v < defaults.Newest-1 {
				cases = tier.Every(3, cases)
			}
			resolveRecorded(t, root, v, tier.Sample(t, tier.CI, 24, cases))
		})
	}
}

func resolveRecorded(t *testing.T, root string, v defaults.Version, cases []recordedCase) {
	jobs := allJobs(t)
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			trial := defaults.Mark{Version: v}.AddTo([]byte(jobs[c.job]))
			spec := resolved(t, root, string(trial), c.overrides...).Spec
			if got := digest(spec); got != c.digest {
				t.Errorf("the digest is %s, want %s:\n%s", got, c.digest, spec.Canonical())
			}

			// A model file has it without a mark.
			if again := resolved(t, root, string(spec.Canonical())).Spec; digest(again) != digest(spec) {
				t.Errorf("the stored job\n%s\nbecomes\n%s", spec.Canonical(), again.Canonical())
			}
		})
	}
}
