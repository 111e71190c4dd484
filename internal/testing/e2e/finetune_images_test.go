package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// imageFineTuningJob writes a job for a tiny image model, with its data, and returns its file.
func imageFineTuningJob(t *testing.T, model, mode string) string {
	text := fmt.Appendf(nil, "name: tiny\ndata: {format: images, train: photos}\nmodel: {pretrained: model, mode: %s}\nglobal_batch: 16\nsteps: 12\n", mode)
	spec, err := job.Decode("job.yaml", text, nil)
	if err != nil {
		t.Fatal(err)
	}
	dir := newStandIn(t, spec)
	if err := os.CopyFS(filepath.Join(dir, "model"), os.DirFS("../../models/pretrained/testdata/"+model)); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "job.yaml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestImageFineTuningHasOneHash(t *testing.T) {
	tier.From(t, tier.All)
	isas := tensor.ISAs()
	cases := [][2]string{{"resnet", "full"}, {"timm-resnet", "frozen"}, {"vit", "lora"}, {"timm-resnext", "full"}, {"vit", "full"}, {"vit", "frozen"}}
	for _, c := range cases {
		t.Run(c[0]+" "+c[1], func(t *testing.T) {
			file, hashes := imageFineTuningJob(t, c[0], c[1]), map[string]bool{}
			for i := range 3 {
				env := []string{"LOCKSTEP_ISA=" + isas[i%len(isas)]}
				hashes[trainFile(t, file, env, "--threads", "1", "--workers", fmt.Sprint(i+1)).WeightsSHA256] = true
			}
			if len(hashes) != 1 {
				t.Errorf("hashes %v", hashes)
			}
		})
	}
}

func TestImageFineTuningThroughAKill(t *testing.T) {
	tier.From(t, tier.All)
	all := [][2]string{{"resnet", "frozen"}, {"resnet", "full"}, {"vit", "full"}, {"vit", "lora"}, {"vit", "frozen"}}
	for _, c := range all {
		t.Run(c[0]+" "+c[1], func(t *testing.T) { throughFaults(t, imageFineTuningJob(t, c[0], c[1]), killSteps, "worker killed") })
	}
}
