// Package startmodel reads the metadata that a model file holds about its job and its training data, for a new job that
// starts from that model. Package model writes the metadata.
//
// Newer files contain more:
//
//	other programs   nothing
//	release 0.1      how the data were encoded
//	0.2, import      also the job, without its training settings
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

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// These are the metadata keys under which a model file stores its job, as YAML, and the record of how it was trained
// (its provenance), as JSON.
const (
	MetaJob        = "lockstep.job"
	MetaProvenance = "lockstep.provenance"
)

// Model holds the metadata of a model file. Each field is nil if the file does not have it.
type Model struct {
	// Data describes how the training data were encoded. Only its Input and Fit fields are set, and tokenizer files are
	// not loaded.
	Data *shard.Manifest
	// Job describes the network and the format of the data. Plan is the network that is built from it.
	Job  *job.Spec
	Plan *nn.Plan
	// Err explains why the job in the file cannot be used, for example because it has custom layers of another program.
	Err error
	// Training is the complete job that trained the model, and Splits identifies the records of each of its splits.
	Training *job.Spec
	Splits   map[shard.Split]Split
	// ProbeError is the model's error rate on new records, as estimated from its training records during calibration
	// (heldout.Temperature.ProbeError). It is 0 if the model file does not record it.
	ProbeError float64
}

// Split identifies the records in one split, such as the training set, of the dataset that a model was trained with. It
// has a subset of the fields of model.DataDigest.
type Split struct {
	Records  int64  `json:"records"`
	SHA256   string `json:"sha256"`
	Isolated bool   `json:"isolated"`
}

// Digest returns a hash of the encoded records of a split.
func Digest(m *shard.Manifest) string {
	all := sha256.New()
	for _, s := range m.Shards {
		all.Write([]byte(s.SHA256))
	}
	return hex.EncodeToString(all.Sum(nil))
}

// Read reads the metadata of the model file that a job starts from. If the job has no such file, or if there is an
// error, the returned Model is empty but not nil.
func Read(spec *job.Spec, root string) (*Model, error) {
	s := &spec.Start
	if filepath.Ext(s.Weights) != ".safetensors" {
		return &Model{}, nil
	}
	f, err := s.Scope.Open(s.Scope.Path(root, s.Weights))
	if err != nil {
		return &Model{}, err
	}
	defer f.Close()
	_, metadata, err := safetensors.ReadHead(f)
	err = cmp.Or(err, CheckReader(metadata))
	if err != nil {
		return &Model{}, err
	}
	return Parse(spec, metadata), nil
}

// Parse is like Read, but takes metadata that have already been read from the file.
func Parse(spec *job.Spec, metadata map[string]string) *Model {
	m, data := &Model{}, &shard.Manifest{}
	if errors.Join(json.Unmarshal([]byte(metadata[shard.MetaInput]), &data.Input), json.Unmarshal([]byte(metadata[shard.MetaFit]), &data.Fit)) != nil {
		return m // Damaged metadata are reported later, by shard.CodingOf.
	}
	m.Data = data
	reader := job.Reader{Kinds: spec.Net.Custom}
	if text := metadata[MetaJob]; text != "" {
		m.Job, m.Err = reader.Decode(spec.Start.Weights, []byte(text), nil)
		if m.Err == nil {
			m.Plan, m.Err = m.Job.CheckInput(dataset.InputOf(data), 1)
		}
		m.Job = KeepRules(m.Job, metadata)
		if m.Err != nil {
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
		// Ignore a decoding error. A new job can start from the model without knowing the job that trained it.
		m.Training, _ = reader.Decode(spec.Start.Weights, []byte(provenance.Job), nil)
		if m.Training != nil {
			m.Splits, m.ProbeError = provenance.Data, provenance.HeldOut.Temperature.ProbeError
		}
	}
	return m
}

// Keeps reports whether a job's start section loads any weights of the model's input layers, and whether it loads any
// weights of its output layers.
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

// Imported reports whether the file appears to come from `lockstep import`, and was thus trained elsewhere. Such a file
// differs from a model of release 0.2 only by the placeholder settings in its job.
func (m *Model) Imported() bool {
	j := m.Job
	return m.Training == nil && j != nil && j.GlobalBatch == 32 && j.Lanes == 1 && !j.Has("metrics") && !j.Has("seed")
}

// Isolates reports whether a split of the new job is known to be free of leakage from the training of this model and
// its ancestors. A training split qualifies if it is exactly the data that those models were trained on. A held-out
// split qualifies if none of the models was trained on its records.
func (m *Model) Isolates(split shard.Split, records, train *shard.Manifest) bool {
	same := func(old shard.Split, now *shard.Manifest) bool {
		s, ok := m.Splits[old]
		return ok && !m.Training.Data.Refit && s.SHA256 == Digest(now) && (s.Isolated || m.Training.Start.Weights == "")
	}
	return same(shard.Train, train) || split != shard.Train && (same(shard.Test, records) || same(shard.Validation, records))
}

// Unseen returns a copy of the model's record of what it was not trained on. It returns nil if the model has none for
// data of the given format.
func (m *Model) Unseen(format string) *shard.Unseen {
	if m.Training == nil || m.Training.Data.Format != format || m.Training.Data.Refit {
		return nil
	}
	if u := m.Data.Fit.Unseen; u != nil && u.Below > 0 {
		return new(*u)
	}
	return nil
}

// IsolatesUnseen is like Isolates, for a split that the new job draws at random under the restriction of data.unseen.
// hashed is the job's own shard.Fit.Unseen.
func (m *Model) IsolatesUnseen(data *dataset.Spec, hashed *shard.Unseen) bool {
	if data.Unseen.Below == 1 { // The user has declared that all records are new.
		return true
	}
	old := m.Unseen(data.Format)
	if old == nil || hashed == nil || data.Unseen.Below == 0 || data.Unseen.Below > old.Below {
		return false
	}
	if slices.ContainsFunc(old.Gaps, func(gap int) bool { return !slices.Contains(data.Unseen.Gaps, gap) }) {
		return false
	}

	// Renamed columns give the same hashes, but fewer or more columns do not.
	sameHashes := hashed.Seed == old.Seed && len(hashed.Columns) == len(old.Columns) && data.Group() == m.Training.Data.Group() &&
		data.CanUseBound(&m.Training.Data, old)
	drawn := shard.Test
	if m.Training.Data.Test.Fraction == 0 {
		drawn = shard.Validation
	}
	// The bound covers the model's ancestors only if its own split was isolated from them. A declaration that all records
	// were new does not count, because the ancestors' bound then had no part in it.
	coversAncestors := m.Splits[drawn].Isolated && m.Training.Data.Unseen.Below != 1
	return sameHashes && (coversAncestors || m.Training.Start.Weights == "")
}

// IsolatesAppended is like Isolates, for a new job whose table has rows that were appended since this model was
// trained. The job's data.appended_at then keeps the older rows in their splits.
func (m *Model) IsolatesAppended(split shard.Split, data *dataset.Spec) bool {
	at := data.AppendedAt()
	if slices.Equal(at, []int{0}) { // The user has declared that all rows are new.
		return split != shard.Train
	}
	if m.Training == nil || m.Training.Data.Refit || len(at) <= len(m.Training.Data.AppendedAt()) {
		return false
	}

	test, validation := data.DrawsLike(&m.Training.Data)
	sameRows := validation || test && split == shard.Test
	return sameRows && (m.Splits[split].Isolated || m.Training.Start.Weights == "")
}
