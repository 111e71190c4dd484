package nn

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
)

// releasedJob is a line that testdata/released/states.go prints.
type releasedJob struct {
	Name               string
	Spec               Spec
	Input              Input
	State, Next, Exact []Tensor
	Batches            [][]*Batch
}

// UnmarshalJSON also reads the fields in which the release kept the only input and the only target.
func (j *releasedJob) UnmarshalJSON(line []byte) error {
	type fields releasedJob
	var unnamed struct {
		Input struct {
			Shape  []int
			Target Target
		}
		Batches [][]struct{ X, Y []float32 }
	}
	if err := errors.Join(json.Unmarshal(line, (*fields)(j)), json.Unmarshal(line, &unnamed)); err != nil {
		return err
	}
	j.Input = inputOf(Value{Shape: unnamed.Input.Shape}, unnamed.Input.Target)
	for step, batches := range unnamed.Batches {
		for i, old := range batches {
			b := j.Batches[step][i]
			b.Inputs, b.Targets = []Column{{F32: old.X}}, []Column{{F32: old.Y}}
		}
	}
	return nil
}

// A state that a release wrote continues as it did there, up to the rounding of the optimizer's state.
func TestReleasedStatesResume(t *testing.T) {
	text, err := os.ReadFile("testdata/released/d163333.json")
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(text) {
		var job releasedJob
		if err := json.Unmarshal(line, &job); err != nil {
			t.Fatal(err)
		}
		t.Run(job.Name, func(t *testing.T) {
			if job.Spec.GradientBits < 32 {
				job.checkQuantized(t)
				// The release quantized in another way, so both continue in int32 from what the quantized job has loaded.
				job.State = slices.DeleteFunc(job.load(t).State(), func(t Tensor) bool { return t.Name == "statistics.exponents" })
				job.Spec.GradientBits, job.Next = 32, job.Exact
			}
			tr := job.resume(t)
			for i, got := range tr.ParamTensors() {
				if tr.calibration != nil && strings.Contains(got.Name, "running") {
					continue // the release measured other weights
				}
				for k, want := range job.Next[i].F32 {
					if !(math.Abs(float64(got.F32[k]-want)) <= 1e-5) {
						t.Errorf("%s[%d] is %v, want %v", got.Name, k, got.F32[k], want)
					}
				}
			}
		})
	}
}

// checkQuantized continues in int8. A sum then has a rounding error of 2 % (TestErrorOfQuantizedSums), and a move
// has less, because the stored momentum makes a part of it.
func (j releasedJob) checkQuantized(t *testing.T) {
	before := j.load(t).ParamTensors()
	var moved, off float64
	for i, got := range j.resume(t).ParamTensors() {
		for k, want := range j.Next[i].F32 {
			moved, off = moved+math.Abs(float64(before[i].F32[k]-want)), off+math.Abs(float64(got.F32[k]-want))
		}
	}
	if !(off <= 0.02*moved) {
		t.Errorf("the parameters have moved by %v, and are %v off", moved, off)
	}
}

func (j releasedJob) load(t *testing.T) *Trainer {
	tr := newTrainer(t, mustPlan(t, j.Spec, j.Input), 8, 2)
	if err := tr.SetState(j.State); err != nil {
		t.Fatal(err)
	}
	return tr
}

func (j releasedJob) resume(t *testing.T) *Trainer {
	tr := j.load(t)
	if err := continueWith(tr, j.Batches); err != nil {
		t.Fatal(err)
	}
	return tr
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
