package cluster

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
)

// Texts refers to the blobs that hold the large fields of a job or a search. A field that is stored as a blob is empty
// in the replicated state. No scheduling decision depends on these fields.
type Texts struct {
	Spec               Blob `json:"spec,omitzero"`
	About              Blob `json:"about,omitzero"`
	TrainManifest      Blob `json:"train_manifest,omitzero"`
	TestManifest       Blob `json:"test_manifest,omitzero"`
	ValidationManifest Blob `json:"validation_manifest,omitzero"`
	Request            Blob `json:"request,omitzero"`
}

// Blobs returns the blobs that t refers to, which every coordinator must keep.
func (t Texts) Blobs() (all []Blob) {
	for _, b := range []Blob{t.Spec, t.About, t.TrainManifest, t.TestManifest, t.ValidationManifest, t.Request} {
		if b != (Blob{}) {
			all = append(all, b)
		}
	}
	return all
}

// TextField gives access to one potentially large field of a job or search. Inline points to the field's content in the
// replicated state. Stored points to the blob reference that is set instead if the content has been moved to the blob
// stores.
type TextField struct {
	Inline *[]byte
	Stored *Blob
}

// TextFields returns pointers to the job's fields that may be moved to the blob stores. Jobs in the state must not
// change, so write through the pointers only on a copy of the job.
func (j *Job) TextFields() []TextField {
	t := &j.Texts
	return []TextField{{&j.Spec, &t.Spec}, {&j.About, &t.About},
		{&j.TrainManifest, &t.TrainManifest}, {&j.TestManifest, &t.TestManifest}, {&j.ValidationManifest, &t.ValidationManifest}}
}

// TextFields returns pointers to the large fields that may be moved to the blob stores. They correspond to those of
// [Job.TextFields], in the same order.
func (o *Submit) TextFields() []TextField {
	t := &o.Texts
	return []TextField{{&o.Spec, &t.Spec}, {&o.About, &t.About},
		{&o.TrainManifest, &t.TrainManifest}, {&o.TestManifest, &t.TestManifest}, {&o.ValidationManifest, &t.ValidationManifest}}
}

// TextFields returns the fields of a search that may be in the blob stores.
func (o *StartSearch) TextFields() []TextField {
	return []TextField{{&o.Spec, &o.Texts.Spec}, o.request()}
}

func (o *StartSearch) request() TextField { return TextField{&o.Request, &o.Texts.Request} }

// Blob returns the hash and size of the field's content, whether the content is inline or in the blob stores.
func (f TextField) Blob() Blob {
	if *f.Stored != (Blob{}) {
		return *f.Stored
	}
	sum := sha256.Sum256(*f.Inline)
	return Blob{hex.EncodeToString(sum[:]), int64(len(*f.Inline))}
}

// sameInput reports whether an existing job has the same job file and data manifests as the job that is being
// submitted.
func (o *Submit) sameInput(j *Job) bool {
	theirs := j.TextFields()
	for i, f := range o.TextFields() {
		if f.Inline != &o.About && f.Blob() != theirs[i].Blob() {
			return false
		}
	}
	return true
}

// MoveTexts removes large fields of a job or search from the replicated state, once a quorum of the coordinators has
// stored them as blobs. It migrates the jobs of releases up to 0.6, which kept all fields in the state.
type MoveTexts struct {
	// Job is the id of a job or a search.
	Job   string `json:"job"`
	Blobs []Blob `json:"blobs"`
}

func (*MoveTexts) kind() string { return "move_texts" }

func (o *MoveTexts) apply(s *State, _ Command) (string, error) {
	if old := s.searches[o.Job]; old != nil {
		h := *old
		o.move(h.TextFields())
		s.searches[h.ID] = &h
		return h.ID, nil
	}
	return s.change(o.Job, func(j *Job) error {
		j.Recommender = j.HoldsRecords()
		o.move(j.TextFields())
		return nil
	})
}

func (o *MoveTexts) move(fields []TextField) {
	for _, f := range fields {
		if b := f.Blob(); slices.Contains(o.Blobs, b) {
			*f.Inline, *f.Stored = nil, b
		}
	}
}
