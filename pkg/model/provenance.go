package model

import (
	"encoding/json"
	"errors"
	"fmt"
	"iter"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/input/startmodel"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// metaProvenance is the metadata of a model file that holds its Provenance, as JSON.
const metaProvenance = startmodel.MetaProvenance

// Unnamed stands for every local path in the job of a Provenance.
const Unnamed = "unnamed"

// ErrNoProvenance means that a model file does not say how it was trained.
var ErrNoProvenance = errors.New("the file does not record how it was trained, as imported models and those of older releases do not")

// Provenance records the inputs needed to reproduce a model. It omits the cluster and the names and
// formats of files, so that they do not affect the hash of the model file.
type Provenance struct {
	// Edition is the version of the numerics that the job asks for.
	Edition int `json:"edition"`
	// Job is the resolved job file, with the checksums of the weights that it starts from.
	Job string `json:"job"`
	// Data describes each split that the job has.
	Data map[shard.Split]DataDigest `json:"data"`
	// BatchesSHA256 is the hex digest of all batches that a client has fed, in order; the training split is then only a sample.
	BatchesSHA256 string `json:"batches_sha256,omitempty"`
	// UnfinishedAt is the number of steps after which the weights were taken from an interrupted
	// training, or 0 if the job has ended.
	UnfinishedAt int64 `json:"unfinished_at,omitempty"`
	// HeldOut is what the job has learned from its held-out records; nil if nothing.
	HeldOut *HeldOut `json:"held_out,omitempty"`
}

// DataDigest identifies the records of a split, as they are encoded for the network.
type DataDigest struct {
	Records int64  `json:"records"`
	SHA256  string `json:"sha256"`
	// Shards has the beginning of each shard's checksum, to find where two versions differ.
	Shards []string `json:"shards"`
	// Isolated is set as prepare.Job.Isolated says.
	Isolated bool `json:"isolated,omitempty"`
}

// DigestOf returns the digest of a split.
func DigestOf(m *shard.Manifest) DataDigest {
	d := DataDigest{Records: m.Records, SHA256: startmodel.Digest(m)}
	for _, s := range m.Shards {
		d.Shards = append(d.Shards, s.SHA256[:min(len(s.SHA256), 8)])
	}
	return d
}

// ProvenanceOf returns the provenance of the model that a job trains.
func ProvenanceOf(j *prepare.Job) (*Provenance, error) {
	spec, err := job.Reader{Kinds: j.Spec.Net.Custom}.Decode("model", j.Spec.Canonical(), nil)
	if err == nil {
		spec, err = spec.With(append(anonymous(spec), laneStatistics(j)...)...)
	}
	if err != nil {
		return nil, fmt.Errorf("provenance: %w", err)
	}
	p := &Provenance{Edition: spec.Edition, Job: string(spec.Canonical()), Data: map[shard.Split]DataDigest{}}
	for name, s := range j.Splits() {
		d := DigestOf(s.Manifest)
		d.Isolated = j.Isolated(name)
		p.Data[name] = d
	}
	return p, nil
}

// Metadata is the function Metadata with the provenance added, unless p is nil.
func (p *Provenance) Metadata(spec *job.Spec, data *shard.Manifest) (map[string]string, error) {
	if p == nil {
		return Metadata(spec, data)
	}
	metadata, err := metadataOf(spec, data, p)
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(p)
	metadata[metaProvenance] = string(text)
	return metadata, err
}

// anonymous returns the settings that remove from a job what its weights do not depend on.
func anonymous(spec *job.Spec) []job.Setting {
	set := []job.Setting{{Path: "name", Value: "model"}, {Path: "version"}, {Path: "priority"}, {Path: "workers"}, {Path: "checkpoint"}, {Path: "data.name"},
		{Path: "data.rules", Value: startmodel.StateRules(spec, spec.Edition)}, statedEdition(spec)}
	for field := range Paths(spec) {
		set = append(set, job.Setting{Path: field, Value: Unnamed})
	}
	return set
}

// statedEdition returns the field edition for the jobs in a model file. Release 0.7 did not write it.
func statedEdition(spec *job.Spec) job.Setting {
	if spec.Edition == edition.First {
		return job.Setting{Path: "edition"}
	}
	return job.Setting{Path: "edition", Value: spec.Edition} // also if a field that the file omits implies it
}

// laneStatistics restores workers.records if it decides that a batch_norm is over each lane. Its value does not matter.
func laneStatistics(j *prepare.Job) []job.Setting {
	_, layers := j.Plan.Graph()
	for _, l := range layers {
		if s := j.Spec; s.Workers.Records > 0 && l.Kind == "batch_norm" && l.Args.Text("over") == "" && l.Args.Float("lr_factor") != 0 {
			return []job.Setting{{Path: "workers.records", Value: (s.GlobalBatch + s.Lanes - 1) / s.Lanes}}
		}
	}
	return nil
}

// Paths yields each field of a job that names a file or a folder, with its value.
func Paths(spec *job.Spec) iter.Seq2[string, string] {
	var all [][2]string
	for i, f := range []dataset.Files{spec.Data.Train, spec.Data.Validation, spec.Data.Test} {
		split := []string{"data.train", "data.validation", "data.test"}[i]
		all = append(all, [2]string{split + ".path", f.Path}, [2]string{split + ".images", f.Images}, [2]string{split + ".labels", f.Labels})
	}
	for _, fields := range []iter.Seq2[string, string]{spec.Start.Fields(), spec.Models()} {
		for field, path := range fields {
			all = append(all, [2]string{field, path})
		}
	}
	return func(yield func(field, path string) bool) {
		for _, f := range all {
			if f[1] != "" && !hub.IsRef(f[1]) && !yield(f[0], f[1]) {
				return
			}
		}
	}
}

// TrainingJob returns the job of the model's Provenance, or nil if it has none that this program reads.
func (m *Model) TrainingJob() *job.Spec {
	if m.parts.Provenance == nil {
		return nil
	}
	spec, err := job.Reader{Kinds: m.parts.Job.Net.Custom}.Decode("model", []byte(m.parts.Provenance.Job), nil)
	if err != nil {
		return nil
	}
	return spec
}

// Provenance returns how the model was trained. The error is ErrNoProvenance if the file does not say.
func (f *File) Provenance() (*Provenance, error) {
	text := f.metadata[metaProvenance]
	if text == "" {
		return nil, fmt.Errorf("%s: %w", f.Path, ErrNoProvenance)
	}
	var p Provenance
	if err := json.Unmarshal([]byte(text), &p); err != nil {
		return nil, fmt.Errorf("%s: its provenance is damaged: %w", f.Path, err)
	}
	return &p, nil
}
