package e2e

import (
	"fmt"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// TestOneHashBetweenMachines trains a network of several buckets on workers with addresses of their
// own, which share no memory. They try groupings, halving and stripes, and one of them is
// killed and replaced half way.
func TestOneHashBetweenMachines(t *testing.T) {
	tier.From(t, tier.All)
	const length = "steps=80"
	const model = "model=[{conv2d: 2}, batch_norm, {conv2d: {filters: 1, padding: 2}}, flatten, {dense: 800}, batch_norm, relu, {dense: 10}]"
	want := train(t, nil, "--workers", "1", "--set", model, "--set", length).WeightsSHA256
	for _, workers := range []int{2, 3, 4, 5} {
		t.Run(fmt.Sprint("workers=", workers), func(t *testing.T) {
			c := newCluster(t, 1, 0)
			start := func(i int) {
				id, isa := fmt.Sprint("w", i+1), tensor.ISAs()[i%len(tensor.ISAs())]
				c.start(id, program("worker"), []string{"LOCKSTEP_ISA=" + isa}, append(c.workerArgs(id), "--listen", fmt.Sprintf("127.0.0.%d:0", i+2))...)
			}
			for i := range workers {
				start(i)
			}
			c.awaitWorkers(workers)
			id := c.submit(jobFile, model, length, fmt.Sprint("workers.min=", workers)) // or the slow portable kernels would be left out
			c.reach("w1", 40)
			c.kill("w1")
			start(workers)
			if job := c.finish(id); job.GetWeightsSha256() != want || job.GetGeneration() < 2 {
				t.Errorf("weights %s in generation %d, want %s after the loss of a worker", job.GetWeightsSha256(), job.GetGeneration(), want)
			}
		})
	}
}
