// Package startmodel reads what a model file records of its job and its training data, for a job
// that continues from it. Package model writes these records.
//
// Files say more, the newer they are:
//
//	other programs   nothing
//	release 0.1      how the data were encoded
//	0.2, import      also the job, without its training
//	later            also the provenance: the whole job, and digests of its splits
//
// Only the header of the file is read.
package startmodel

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// These keys of the metadata of a model file hold its job, as YAML, and its provenance, as JSON.
const (
	MetaJob        = "lockstep.job"
	MetaProvenance = "lockstep.provenance"
)

// Model holds the metadata of a model file. Each field is nil if the file does not have it.
type Model struct {
	// Data has Input and Fit, without the files of tokenizers.
	Data *shard.Manifest
	// Job describes the network and the form of the data. Plan is that network.
	Job  *job.Spec
	Plan *nn.Plan
	// Err says why the job in the file cannot be used, as when it has another program's layers.
	Err error
	// Training is the whole job, and Splits identifies its records.
	Training *job.Spec
	Splits   map[shard.Split]Split
	// ProbeError is heldout.Temperature.ProbeError, or 0.
	ProbeError float64
}

// Split is the part of model.DataDigest that tells which records a model was trained on.
type Split struct {
	Records  int64  `json:"records"`
	SHA256   string `json:"sha256"`
	Isolated bool   `json:"isolated"`
}

// Digest identifies the records of a split, as they are encoded.
func Digest(m *shard.Manifest) string {
	all := sha256.New()
	for _, s := range m.Shards {
		all.Write([]byte(s.SHA256))
	}
	return hex.EncodeToString(all.Sum(nil))
}

// Read reads the file that a job starts from. The Model is empty if there is none, or with an error.
func Read(spec *job.Spec, root string) (*Model, error) {
	s := &spec.Start
	if filepath.Ext(s.Weights) != ".safetensors" {
		return &Model{}, nil
	}
	f, err := s.Scope.Open(s.Scope.Path(root, s.Weights))
	if err != nil {
		return &Model{}, err
	}
	defer f.Close() // read only: nothing can be lost
	_, metadata, err := safetensors.ReadHead(f)
	if err = cmp.Or(err, CheckReader(metadata)); err != nil {
		return &Model{}, err
	}
	return Parse(spec, metadata), nil
}

// Parse is Read for the metadata of the file.
func Parse(spec *job.Spec, metadata map[string]string) *Model {
	m, data := &Model{}, &shard.Manifest{}
	if errors.Join(json.Unmarshal([]byte(metadata[shard.MetaInput]), &data.Input), json.Unmarshal([]byte(metadata[shard.MetaFit]), &data.Fit)) != nil {
		return m // shard.CodingOf reports damage
	}
	m.Data = data
	reader := job.Reader{Kinds: spec.Net.Custom}
	if text := metadata[MetaJob]; text != "" {
		if m.Job, m.Err = reader.Decode(spec.Start.Weights, []byte(text), nil); m.Err == nil {
			m.Plan, m.Err = m.Job.CheckInput(dataset.InputOf(data), 1)
		}
		if m.Job = KeepRules(m.Job, metadata); m.Err != nil {
			m.Job = nil
		}
	}
	var provenance struct {
		Job     string                `json:"job"`
		Data    map[shard.Split]Split `json:"data"`
		HeldOut struct {
			Temperature struct {
				ProbeError float64 `json:"probe_error"`
			} `json:"temperature"`
		} `json:"held_out"`
	}
	if json.Unmarshal([]byte(metadata[MetaProvenance]), &provenance) == nil {
		if m.Training, _ = reader.Decode(spec.Start.Weights, []byte(provenance.Job), nil); m.Training != nil { // a job can continue without
			m.Splits, m.ProbeError = provenance.Data, provenance.HeldOut.Temperature.ProbeError
		}
	}
	return m
}

// Keeps reports whether a start section keeps tensors of the layers that read the model's input,
// and of those that make its output.
func (m *Model) Keeps(s *job.Start) (input, output bool) {
	if m.Plan == nil {
		return len(s.Skip) == 0, len(s.Skip) == 0
	}
	kept := func(name string) bool {
		_, ok := s.Name(name)
		return ok
	}
	in, out := m.Plan.Ends()
	return slices.ContainsFunc(in, kept), slices.ContainsFunc(out, kept)
}

// Imported reports whether the file may be of `lockstep import`, which was trained elsewhere. Only the
// placeholders in its job tell it from a model of release 0.2.
func (m *Model) Imported() bool {
	j := m.Job
	return m.Training == nil && j != nil && j.GlobalBatch == 32 && j.Lanes == 1 && !j.Has("metrics") && !j.Has("seed")
}

// Isolates reports whether a split is known to leak nothing from the training of this model and of
// those that it continued. Training records must be the only ones that the models were trained on.
// Held-out records must be some that none was trained on.
func (m *Model) Isolates(split shard.Split, records, train *shard.Manifest) bool {
	same := func(old shard.Split, now *shard.Manifest) bool {
		s, ok := m.Splits[old]
		return ok && !m.Training.Data.Refit && s.SHA256 == Digest(now) && (s.Isolated || m.Training.Start.Weights == "")
	}
	return same(shard.Train, train) || split != shard.Train && (same(shard.Test, records) || same(shard.Validation, records))
}
