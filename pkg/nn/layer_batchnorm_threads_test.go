package nn

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Threads take whole lanes of batch_norm or divide each. Float sums over the lanes keep their order: the digests are those of release 0.6.
func TestBatchNormOfManyLanesKeepsItsBits(t *testing.T) {
	in, rows := classInput(3, 16, 14, 14), []int{1, 2, 1, 0, 1, 1, 2, 1, 1}
	spec := classSpec(len(rows), layers(l("conv2d", "filters", 32, "kernel", 1), l("batch_norm"), l("relu"), l("conv2d", "filters", 32, "groups", 32, "padding", 1),
		l("batch_norm"), l("global_avg_pool"), l("dense", "units", 3)))
	for exact, want := range map[bool]string{true: "f89a9203b44227ad", false: "a0fdaef3da8c30ec"} {
		spec.Exact = exact
		for _, threads := range []int{1, 3, 64} {
			tr, err := NewTrainer(newEngineOf(t, tensor.Config{Threads: threads}), mustPlan(t, spec, in), 10, len(rows))
			if err != nil {
				t.Fatal(err)
			}
			tr.Init()
			for s := range 2 {
				if _, _, err := step([]*Trainer{tr}, []*Batch{makeBatch(in, s, rows...)}); err != nil {
					t.Fatal(err)
				}
			}
			if got := fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, tr.State())))[:16]; got != want {
				t.Errorf("exact %v, %d threads: %s, want %s", exact, threads, got, want)
			}
		}
	}
}
