package prepare

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// About is a human-readable summary of a job's network and data. It is sent along with the job, so long lists are
// truncated to keep it small.
type About struct {
	Input []int `json:"input"` // the shape of a record
	// Inputs describes each input of a model with named inputs, and is used instead of Input for such a model.
	Inputs     []shard.Feature  `json:"inputs,omitempty"`
	Layers     []nn.Row         `json:"layers"`
	Parameters int              `json:"parameters"`
	Trained    int              `json:"trained"` // number of parameters that are trained
	Data       *dataset.Summary `json:"data"`
	// Checksums identifies the encoded records of each split, so that runs with different data can be told apart.
	Checksums map[string]string `json:"checksums,omitempty"`
}

// These are the maximum lengths of the lists in About. Longer lists are truncated.
const (
	maxLayers  = 1000
	maxColumns = 100
	maxClasses = 200
)

// About returns a summary of the job's network and data. The job must have been created by [New], because [FitOutline]
// does not read the data.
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

	a.Checksums = map[string]string{}
	for name, split := range map[string]*Split{"training": j.Train, "validation": j.Validation, "test": j.Test} {
		if split == nil {
			continue
		}
		sum := sha256.New()
		for _, s := range split.Manifest.Shards {
			sum.Write([]byte(s.SHA256))
		}
		a.Checksums[name] = hex.EncodeToString(sum.Sum(nil))
	}
	return a
}

// Encode returns the summary as JSON. It returns nil if the summary contains a number that JSON cannot represent, such
// as NaN.
func (a *About) Encode() []byte {
	text, err := json.Marshal(a)
	if err != nil {
		return nil // The summary is optional, so this must not fail the job.
	}
	return text
}
