package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// The frozen jobs with a shared prefix have records with and without it, and are evaluated after each epoch.
func TestOneHashWithASharedPrefix(t *testing.T) {
	tier.From(t, tier.CI)
	dir := unpackFrozen(t)
	c := newMixedCluster(t, withoutFiles(t))
	for _, name := range []string{"prefix-lora", "prefix-full"} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(dir, name+".yaml")
			if !strings.Contains(readFile(t, file), "\nshared_prefix: {") {
				t.Fatal("the job has no prefix")
			}
			c.in(t).oneHash(file, "epochs=null")

			var want string
			isas := tensor.ISAs()
			for i := range max(len(isas), 3) {
				workers, isa := []int{1, 3, 8}[i%3], isas[i%len(isas)]
				got := trainFile(t, file, []string{"LOCKSTEP_ISA=" + isa}, "--workers", fmt.Sprint(workers), "--runs", "none",
					"--set", "global_batch=8", "--set", "lanes=8", "--set", "workers.verify=0.5").WeightsSHA256
				if i == 0 {
					want = got
				} else if got != want {
					t.Errorf("weights %s on %d workers with %s, but %s on one", got, workers, isa, want)
				}
			}
		})
	}
}
