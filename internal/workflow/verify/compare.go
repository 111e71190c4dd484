package verify

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Comparison describes how two model files differ.
type Comparison struct {
	Identical    bool `json:"identical"`
	EqualTensors bool `json:"equal_tensors"`
	// Tensors describes the tensors in which the second file differs from the first.
	Tensors []string `json:"tensors,omitempty"`
	// Settings lists the job fields that differ between the two models. A value is empty if that job does not set the
	// field.
	Settings []runs.Difference `json:"settings,omitempty"`
	// OnlySpelling is true if the two jobs have the same settings but are written differently.
	OnlySpelling bool `json:"only_spelling"`
	// Notes describes any other differences, and anything that could not be compared.
	Notes []string `json:"notes,omitempty"`
}

// Compare compares two model files, without training.
func Compare(r job.Reader, pathA, pathB string) (*Comparison, error) {
	var files [2]*model.File
	for i, path := range []string{pathA, pathB} {
		// Do not load the weights into memory, because a model that was trained in int8 may not fit.
		file, err := model.ReadFileFor(path, "")
		if err != nil {
			return nil, usererr.Usage(err)
		}
		defer file.Close() // The file is only read, so the error from Close does not matter.
		files[i] = file
	}

	a, b := files[0], files[1]
	if a.SHA256 == b.SHA256 {
		return &Comparison{Identical: true, EqualTensors: true}, nil
	}
	c := &Comparison{Tensors: tensorDifferences(b, a)}
	c.EqualTensors = len(c.Tensors) == 0

	if data, err := a.Data(); err == nil && !b.CodedAs(data) {
		c.Notes = append(c.Notes, "the models describe their columns, classes or tokenizers differently")
	}
	if err := c.compareTraining(r, files); err != nil {
		c.Notes = append(c.Notes, fmt.Sprint("the jobs are not compared: ", err))
	}
	return c, nil
}

func tensorDifferences(got, want *model.File) []string {
	return (&model.File{Weights: got.Weights}).Differences(&model.File{Weights: want.Weights})
}

// compareTraining compares the jobs and the data digests that are recorded in two model files.
func (c *Comparison) compareTraining(r job.Reader, files [2]*model.File) (err error) {
	var recorded [2]*model.Provenance
	var normal [2]any
	var order [2]dataset.Preshuffle
	for i, file := range files {
		if recorded[i], err = file.Provenance(); err != nil {
			return err
		}
		spec, err := r.Decode(file.Path, []byte(recorded[i].Job), nil)
		if err != nil {
			return err
		}
		normal[i] = resolve.Comparable(file.KeepRules(spec)).Value("")
		order[i] = spec.Data.Preshuffle
	}

	a, b := recorded[0], recorded[1]
	c.compareValues("", normal[0], normal[1])
	c.OnlySpelling = len(c.Settings) == 0 && a.Job != b.Job

	for _, split := range []shard.Split{shard.Train, shard.Validation, shard.Test} {
		switch x, y := a.Data[split], b.Data[split]; {
		case x.SHA256 == y.SHA256:
		case split == shard.Train && order[0] != order[1] && x.Records == y.Records:
			c.Notes = append(c.Notes, "the records of data.train are not compared, because only one of the jobs preshuffles them")
		default:
			c.Notes = append(c.Notes, fmt.Sprintf("the records of data.%s differ; there are %d and %d", split, x.Records, y.Records))
		}
	}
	if a.BatchesSHA256 != b.BatchesSHA256 {
		c.Notes = append(c.Notes, "their loaders fed different batches")
	}
	if edition.Numerics(a.Edition) != edition.Numerics(b.Edition) {
		c.Notes = append(c.Notes, fmt.Sprintf("the models were trained with the numerics of editions %d and %d", a.Edition, b.Edition))
	}
	for i, p := range recorded {
		if p.UnfinishedAt > 0 {
			c.Notes = append(c.Notes, fmt.Sprintf("%s is unfinished: it was taken after step %d", files[i].Path, p.UnfinishedAt))
		}
	}
	return nil
}

// compareValues recursively compares two values of the job field at path, and adds each innermost difference to
// c.Settings.
func (c *Comparison) compareValues(path string, a, b any) {
	fieldsA, _ := a.(map[string]any)
	fieldsB, _ := b.(map[string]any)
	itemsA, _ := a.([]any)
	itemsB, _ := b.([]any)
	switch {
	case reflect.DeepEqual(a, b):
	case fieldsA != nil && fieldsB != nil:
		both := maps.Clone(fieldsA)
		maps.Copy(both, fieldsB)
		for _, key := range slices.Sorted(maps.Keys(both)) {
			c.compareValues(path+"."+key, fieldsA[key], fieldsB[key])
		}
	case len(itemsA) > 0 && len(itemsA) == len(itemsB):
		for i := range itemsA {
			c.compareValues(fmt.Sprintf("%s[%d]", path, i), itemsA[i], itemsB[i])
		}
	default:
		c.Settings = append(c.Settings, runs.Difference{Field: path[1:], Values: []string{asYAML(a), asYAML(b)}})
	}
}

func asYAML(value any) string {
	if value == nil {
		return ""
	}
	return strings.TrimPrefix(job.Setting{Value: value}.Override(), "=")
}

// Err returns an error that lists the tensors that differ, or nil if there are none.
func (c *Comparison) Err() error {
	if c.EqualTensors {
		return nil
	}
	return fmt.Errorf("the tensors of the second file differ from those of the first%s", listed(c.Tensors))
}
