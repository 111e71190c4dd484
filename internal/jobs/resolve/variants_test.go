package resolve_test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
)

// digest identifies the text of a resolved job.
func digest(spec *job.Spec) string { return fmt.Sprintf("%.6x", sha256.Sum256(spec.Canonical())) }

// variant is one of allJobs with overrides.
type variant struct {
	name, job string
	overrides []string
}

func variants(t *testing.T) (all []variant) {
	text, err := os.ReadFile("testdata/variants.txt")
	noError(t, err)
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		all = append(all, variant{strings.Join(fields, " "), fields[0], fields[1:]})
	}
	return all
}
