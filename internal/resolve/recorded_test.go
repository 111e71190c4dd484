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

// Each line of the file has the digest that release 0.7 gives, one of allJobs, and overrides. Never regenerate it.
func TestJobsResolveAsInRelease07(t *testing.T) {
	t.Parallel()
	root, jobs := newRoot(t), allJobs(t)
	text, err := os.ReadFile("testdata/release-0.7.txt")
	noError(t, err)

	for _, line := range tier.Sample(t, tier.CI, 3, strings.Split(strings.TrimSpace(string(text)), "\n")) {
		fields := strings.Fields(line)
		t.Run(strings.Join(fields[1:], " "), func(t *testing.T) {
			trial := defaults.Mark{Version: defaults.Release07}.AddTo([]byte(jobs[fields[1]]))
			spec := resolved(t, root, string(trial), fields[2:]...).Spec
			if got := digest(spec); got != fields[0] {
				t.Errorf("the digest is %s, want %s:\n%s", got, fields[0], spec.Canonical())
			}

			// That release stored it without a mark.
			if again := resolved(t, root, string(spec.Canonical())).Spec; digest(again) != digest(spec) {
				t.Errorf("the stored job\n%s\nbecomes\n%s", spec.Canonical(), again.Canonical())
			}
		})
	}
}
