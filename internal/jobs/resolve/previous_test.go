package resolve_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// A leader of release 0.12 runs its stages even on a resolved job, and must find nothing to add.
func TestRollingUpgradeKeepsResolvedJobs(t *testing.T) {
	tier.From(t, tier.All)
	previous := os.Getenv("LOCKSTEP_PREVIOUS")
	if previous == "" {
		tier.Missing(t, "needs the program lockstep of the previous release in LOCKSTEP_PREVIOUS")
	}

	root, jobs, all := newRoot(t), allJobs(t), variants(t)
	for name, overrides := range map[string][]string{
		"texts":     {"calibrate=false", "schedule=constant", "groups=[]", "optimizer.adamw.clip_norm=0"},
		"wide":      {"precision=float32", "edition=9"},
		"encoder":   {"shuffle=global"},
		"restarted": {"data.unknown=error"},
		"table":     {"data.splitter=2"},
		"chats":     {"shared_prefix=false"},
	} {
		for _, override := range overrides {
			all = append(all, variant{name + " " + override, name, []string{override}})
		}
	}

	for _, c := range all {
		j := resolved(t, root, jobs[c.job], c.overrides...)
		if j.FeatureLevel() == buildinfo.FeatureLevel { // The previous release never gets such a job.
			continue
		}
		hubtest.Write(t, root, "sent.yaml", string(j.Spec.Text()))
		out, err := exec.CommandContext(t.Context(), previous, "validate", filepath.Join(root, "sent.yaml"), "--resolved").Output()
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if got := decode(t, string(out)).Canonical(); !bytes.Equal(got, j.Spec.Canonical()) {
			t.Errorf("%s: the job\n%s\nbecomes\n%s", c.name, j.Spec.Canonical(), got)
		}
	}
}
