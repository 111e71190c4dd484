package cli

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

func TestAdjustFreesThePlan(t *testing.T) {
	tier.From(t, tier.CI)
	for flag, want := range map[string]string{"--adjust=false": "run `lockstep validate ../../../examples/digits/job.yaml --set epochs=200 --set 'scale={cores: 1}' --machines 8 --adjust=false --adjust`", "--adjust": "scale: on 8 machines"} {
		out, err := typed(t, "validate", "../../../examples/digits/job.yaml", "--set", "epochs=200", "--set", "scale={cores: 1}", "--machines", "8", flag)
		if err != nil || !strings.Contains(out, want) {
			t.Errorf("%s: %v, and no %q in:\n%s", flag, err, want, out)
		}
		if strings.Contains(out, "scale: on ") != strings.Contains(out, "all rows are for the planned job") {
			t.Errorf("%s: a speedup and its explanation belong together:\n%s", flag, out)
		}
	}
}
