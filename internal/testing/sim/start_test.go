package sim

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// The start weights of a job have weightBytes, which take weightsTime on a link.
const (
	weightBytes = 4_000_000
	weightsTime = 10 * time.Second
)

// start is a trial of a job that begins with uploaded weights.
type start struct{ *trial }

// observeStart submits a job with large start weights and short steps, and calls play.
func observeStart(t *testing.T, s site, steps int, play func(start)) {
	dir := folder(t)
	job := longJob{lanes: 8, steps: steps, lane: 100 * time.Millisecond,
		settings: []string{"start.weights=w.safetensors", "workers.verify=0", "workers.prefer=8"}}.request(t, dir)
	var weights bytes.Buffer
	err := safetensors.Write(&weights, []safetensors.Tensor{{Name: "0.bias", Shape: []int{3}, F32: []float32{1, 2, 3}}}, map[string]string{"padding": strings.Repeat("x", weightBytes)})
	if err := errors.Join(err, os.WriteFile(filepath.Join(dir, "w.safetensors"), weights.Bytes(), 0o644)); err != nil {
		t.Fatal(err)
	}
	s.rate = weightBytes / weightsTime.Seconds()
	s.upload = []string{filepath.Join(dir, "train.csv"), filepath.Join(dir, "w.safetensors")}
	observe(t, s, job, 100*time.Millisecond, func(r *trial) { play(start{r}) })
}

// copies fails the test if the coordinator has sent more copies of the weights.
func (r start) copies(limit float64) {
	r.t.Helper()
	sent := float64(r.net.Sent(r.machines["c1"].host())) / weightBytes
	if r.t.Logf("the coordinator sent %.2f copies", sent); sent > limit {
		r.t.Errorf("want at most %g", limit)
	}
}

// firstStep returns the time from the submission to the end of the first step, on a number of workers.
func (r start) firstStep(workers int) time.Duration {
	r.t.Helper()
	r.reaches(1, 20*weightsTime)
	took := time.Since(r.began)
	if r.t.Logf("the first step on %d workers ended after %s", len(r.members()), took); len(r.members()) != workers {
		r.t.Errorf("want %d workers", workers)
	}
	return took
}

// Eight workers begin about as soon as one, and the coordinator sends the weights once.
func TestFirstStepOnEightWorkers(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	var took []time.Duration
	var hashes []string
	for _, workers := range []int{1, 8} {
		// Each computes a step in the same time, so that only the start counts.
		observeStart(t, site{workers: workers, equip: func(m *machine) { m.speed *= 8 / float64(workers) }}, 20, func(r start) {
			took = append(took, r.firstStep(workers))
			r.copies(1.1)
			hashes = append(hashes, r.succeeds(time.Minute))
			r.t.Logf("it succeeded after %s", time.Since(r.began))
			r.costs(1, 0)
		})
	}
	if len(hashes) == 2 && (took[1] > took[0]*13/10 || hashes[0] != hashes[1]) {
		t.Errorf("the first steps ended after %v, and the weights are %v", took, hashes)
	}
}

// Newcomers get the weights from one member and from each other.
func TestNewcomersPassWeightsOn(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	observeStart(t, site{workers: 1}, 60, func(r start) {
		r.firstStep(1)
		r.addWorkers(7)
		r.within(weightsTime*3/2, "eight members", func() bool { return len(r.members()) == 8 })
		r.copies(1.2)
		r.succeeds(time.Minute)
		r.costs(2, 0)
	})
}

// Workers behind NAT get no weights through a relay, and those that accept connections pass them on.
func TestWeightsBehindNAT(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	for nat, copies := range map[string]float64{"w2 w4": 2.2, "w1 w2 w3 w4": 4.3} {
		t.Run(nat, func(t *testing.T) {
			observeStart(t, site{workers: 4, nat: strings.Fields(nat)}, 4, func(r start) {
				r.firstStep(4)
				r.copies(copies)
				r.succeeds(time.Minute)
			})
		})
	}
}

// A worker is switched off while it passes the weights on. The others keep what they have, and close the chain.
func TestWorkerDiesWhileWeightsArrive(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	for rank := range 4 {
		t.Run(fmt.Sprint("rank ", rank), func(t *testing.T) {
			observeStart(t, site{workers: 4}, 4, func(r start) {
				r.wait(weightsTime / 2)
				r.switchOff(fault{who: r.members()[rank]})
				if took := r.firstStep(3); took > weightsTime*5/2 {
					r.t.Error("that is too late")
				}
				r.copies(1.4)
				r.succeeds(time.Minute)
			})
		})
	}
}
