package model

import (
	"encoding/json"
	"errors"
	"fmt"
	"iter"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// metaProvenance is the metadata key under which a model file stores its Provenance, as JSON.
const metaProvenance = startmodel.MetaProvenance

// Unnamed is the placeholder that replaces every local path in Provenance.Job.
const Unnamed = "unnamed"

// ErrNoProvenance means that a model file does not record how it was trained.
var ErrNoProvenance = errors.New("the file does not record how it was trained; imported models and models from older releases lack this information")

// Provenance records the inputs needed to reproduce a model. It omits the cluster and the names and
// formats of files, so that they do not affect the hash of the model file.
type Provenance struct {
	// Edition is the job's numerics version, which fixes the exact arithmetic of training.
	Edition int `json:"edition"`
	// Job is the job file with all settings resolved, including the checksums of the initial weights.
	Job string `json:"job"`
	// Data describes each split that the job has.
	Data map[shard.Split]DataDigest `json:"data"`
	// BatchesSHA256 is set if a client streamed the training batches to the job. It is the hex digest of all those
	// batches, in order. The training split in Data is then only a sample.
	BatchesSHA256 string `json:"batches_sha256,omitempty"`
	// UnfinishedAt is the number of completed steps, if the weights were taken from an interrupted training run. It is
	// 0 if the job finished.
	UnfinishedAt int64 `json:"unfinished_at,omitempty"`
	// HeldOut holds the calibration and the threshold that the job fitted on its held-out records. It is nil if there
	// are none.
	HeldOut *HeldOut `json:"held_out,omitempty"`
}

// DataDigest identifies the records of a split, as they are encoded for the network.
type DataDigest struct {
	Records int64  `json:"records"`
	SHA256  string `json:"sha256"`
	// Shards holds a prefix of each shard's checksum, which helps to locate where two versions of the data differ.
	Shards []string `json:"shards"`
	// Isolated applies to a job that continues training an earlier model. It is true if the split is known to be free
	// of data leakage from that model's training. A held-out split is isolated if the earlier model was not trained on
	// it. The training split is isolated if the earlier model was trained on no other records.
	Isolated bool `json:"isolated,omitempty"`
}

// DigestOf returns the checksums that identify the records of a dataset split, such as the training set.
func DigestOf(m *shard.Manifest) DataDigest {
	d := DataDigest{Records: m.Records, SHA256: startmodel.Digest(m)}
	for _, s := range m.Shards {
		d.Shards = append(d.Shards, s.SHA256[:min(len(s.SHA256), 8)])
	}
	return d
}

// ProvenanceOf returns the provenance of the model that a job trains. It is intended only for use within this module.
func ProvenanceOf(j *prepare.Job) (*Provenance, error) {
	resolved, err := j.Spec.Resolved()
	if err == nil {
		resolved, err = job.Reader{Kinds: j.Spec.Net.Custom}.DecodeResolved("model", resolved.Text())
	}
	if err == nil {
		resolved, err = resolved.With(append(anonymous(resolved.Spec()), laneStatistics(j)...)...)
	}
	if err != nil {
		return nil, fmt.Errorf("provenance: %w", err)
	}
	spec := resolved.Spec()
	p := &Provenance{Edition: spec.Edition, Job: string(spec.Canonical()), Data: map[shard.Split]DataDigest{}}
	for name, s := range j.Splits() {
		d := DigestOf(s.Manifest)
		d.Isolated = j.Isolated(name)
		p.Data[name] = d
	}
	return p, nil
}

// Metadata returns the same entries as the function [Metadata], plus an entry for p. p may be nil.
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

// anonymous returns settings that remove from a job everything that does not affect its weights, such as its name, its
// workers and its local paths.
func anonymous(spec *job.Spec) []job.Setting {
	set := []job.Setting{{Path: "name", Value: "model"}, {Path: "priority"}, {Path: "workers"}, {Path: "checkpoint"}, {Path: "data.name"},
		{Path: "data.rules", Value: startmodel.StateRules(spec, spec.Edition)}, statedEdition(spec)}
	for field := range Paths(spec) {
		set = append(set, job.Setting{Path: field, Value: Unnamed})
	}
	return set
}

// statedEdition returns the value of the field "edition" (the version of the numerics) to write into the job
// descriptions that a model file stores. It omits the field for edition.First, because release 0.7 did not write it.
func statedEdition(spec *job.Spec) job.Setting {
	if spec.Edition == edition.First {
		return job.Setting{Path: "edition"}
	}
	// Write the edition even if another field implies it, because the model file may omit that field.
	return job.Setting{Path: "edition", Value: spec.Edition}
}

// laneStatistics returns a setting that keeps the field workers.records in the stored job, if that field affects the
// weights. That is the case if it makes a batch_norm layer compute its statistics per lane (micro-batch). Only the
// presence of the field matters, not its value.
func laneStatistics(j *prepare.Job) []job.Setting {
	_, layers := j.Plan.Graph()
	for _, l := range layers {
		if s := j.Spec; s.Workers.Records > 0 && l.Kind == "batch_norm" && l.Args.Text("over") == "" && l.Args.Float("lr_factor") != 0 {
			return []job.Setting{{Path: "workers.records", Value: (s.GlobalBatch + s.Lanes - 1) / s.Lanes}}
		}
	}
	return nil
}

// Paths yields each job field that refers to a local file or folder, together with its value.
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

// TrainingJob returns the job that the model was trained with, from its Provenance. It returns nil if there is no
// provenance, or if this release cannot parse the job.
func (m *Model) TrainingJob() *job.Spec {
	if m.parts.Provenance == nil {
		return nil
	}
	resolved, _ := job.Reader{Kinds: m.parts.Job.Net.Custom}.DecodeResolved("model", []byte(m.parts.Provenance.Job))
	return resolved.Spec()
}

// Provenance returns how the model was trained. It returns ErrNoProvenance if the file does not record that.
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
