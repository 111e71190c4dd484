package prepare

import (
	"encoding/json"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// About describes the network and the data of a job for a person. It travels with the job, so
// long lists are cut.
type About struct {
	Input      []int            `json:"input"`            // the shape of a record
	Inputs     []shard.Feature  `json:"inputs,omitempty"` // instead, if they are named
	Layers     []nn.Row         `json:"layers"`
	Parameters int              `json:"parameters"`
	Trained    int              `json:"trained"` // number of parameters that are trained
	Data       *dataset.Summary `json:"data"`
}

// The lengths to which lists of About are cut.
const (
	maxLayers  = 1000
	maxColumns = 100
	maxClasses = 200
)

// About describes the job; New must have made it.
func (j *Job) About() *About {
	a := &About{Input: j.Train.Manifest.Input.Shape, Layers: j.Plan.Table(), Parameters: j.Plan.Parameters(), Trained: j.Plan.Trained()}
	a.Layers = a.Layers[:min(len(a.Layers), maxLayers)]
	for _, f := range j.Train.Manifest.Input.Features {
		f.Columns = f.Columns[:min(len(f.Columns), maxColumns)]
		a.Inputs = append(a.Inputs, f)
	}
	data := *j.Data
	for _, p := range []**dataset.Part{&data.Train, &data.Validation, &data.Test} {
		if *p == nil {
			continue
		}
		short := **p
		short.Columns = short.Columns[:min(len(short.Columns), maxColumns)]
		short.Classes = short.Classes[:min(len(short.Classes), maxClasses)]
		*p = &short
	}
	a.Data = &data
	return a
}

// Encode returns a as JSON, nil if a number in it has no JSON form.
func (a *About) Encode() []byte {
	text, err := json.Marshal(a)
	if err != nil {
		return nil // the job can do without
	}
	return text
}
