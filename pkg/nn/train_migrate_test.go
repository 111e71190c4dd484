package nn

import (
	"bytes"
	"encoding/json"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
)

// A state that a release wrote continues as it did there, up to the rounding of the optimizer's state and of quantized sums.
func TestReleasedStatesResume(t *testing.T) {
	text, err := os.ReadFile("testdata/released/d163333.json")
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(text) {
		var job struct {
			Name        string
			Spec        Spec
			Input       Input
			State, Next []Tensor
			Batches     [][]*Batch
		}
		if err := json.Unmarshal(line, &job); err != nil {
			t.Fatal(err)
		}
		t.Run(job.Name, func(t *testing.T) {
			tr := newTrainer(t, mustPlan(t, job.Spec, job.Input), 8, 2)
			if err := tr.SetState(job.State); err != nil {
				t.Fatal(err)
			}
			var before [][]float32
			for _, p := range tr.ParamTensors() {
				before = append(before, slices.Clone(p.F32))
			}
			if err := continueWith(tr, job.Batches); err != nil {
				t.Fatal(err)
			}
			var moved, off float64
			for i, got := range tr.ParamTensors() {
				if tr.calibration != nil && strings.Contains(got.Name, "running") {
					continue // the release measured other weights
				}
				for k, want := range job.Next[i].F32 {
					moved, off = moved+math.Abs(float64(before[i][k]-want)), off+math.Abs(float64(got.F32[k]-want))
					if job.Spec.GradientBits == 32 && math.Abs(float64(got.F32[k]-want)) > 1e-5 {
						t.Errorf("%s[%d] is %v, want %v", got.Name, k, got.F32[k], want)
					}
				}
			}
			if off > 0.02*moved { // releases quantized in another way
				t.Errorf("the parameters have moved by %v, and are %v off", moved, off)
			}
		})
	}
}

// continueWith trains on the batches of all lanes, or on those of each lane in a round.
func continueWith(tr *Trainer, lanes [][]*Batch) (err error) {
	r := tr.Replicas()
	for _, batches := range lanes {
		for _, b := range batches {
			if r != nil {
				err = r.Step(b)
			} else {
				_, _, err = step([]*Trainer{tr}, []*Batch{b})
			}
			if err != nil {
				return err
			}
		}
	}
	if r == nil {
		return nil
	}
	if err = r.Gradient(nil, nil); err == nil {
		_, err = r.Commit()
	}
	return err
}
