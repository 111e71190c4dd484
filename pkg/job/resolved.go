package job

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/base/jobtext"
)

// Resolved is a job whose settings have all been decided. It never gets a default again, and therefore trains the same
// model in every later release. Workers, checkpoints and model files accept no other job.
//
// A Resolved comes from [Spec.Resolved] or [Reader.DecodeResolved]. The zero value holds no job.
type Resolved struct{ spec *Spec }

// Resolved returns the job as a resolved job. It returns an error if some of its settings are still to be decided.
func (s *Spec) Resolved() (Resolved, error) {
	if record := defaults.Of(s); !record.Resolved || record.LacksEdition || s.NeedsPlan() || !s.statesTraining() {
		return Resolved{}, fmt.Errorf("the job %s is not resolved: it leaves its model, loss, optimizer, batch size or length open", s.Name)
	}
	return Resolved{s}, nil
}

// DecodeResolved reads a job that lockstep has stored in a model file, a checkpoint or a cluster. Such a job is resolved
// because of where it is, whether or not its text says so.
func (r Reader) DecodeResolved(file string, text []byte) (Resolved, error) {
	stored, ps := r.parse(file, text)
	if stored == nil {
		return Resolved{}, ps.err()
	}
	spec, err := stored.decodeWith(nil, ps)
	if err != nil {
		return Resolved{}, err
	}
	spec.markResolved(defaults.MarkOf(text).Version)
	return spec.Resolved()
}

// Spec returns the job's settings.
func (r Resolved) Spec() *Spec { return r.spec }

// With is like [Spec.With]. It returns an error if the settings leave something to be decided.
func (r Resolved) With(settings ...Setting) (Resolved, error) {
	spec, err := r.spec.With(settings...)
	if err != nil {
		return Resolved{}, err
	}
	return spec.Resolved()
}

// Text returns the job as clusters and checkpoints store it; see [Spec.Text].
func (r Resolved) Text() []byte { return r.spec.Text() }

// File returns the job as a file for users. A resolved job has the fields "resolved" and "edition" there, and "version"
// names the release that resolved it. Any other job has no version.
func (s *Spec) File() []byte {
	root := s.source.root.clone()
	root.remove("version")
	record, text := defaults.Of(s), render(root)
	if !record.Resolved {
		return jobtext.Portable(text)
	}

	if !s.Has("edition") && !record.LacksEdition {
		text = fmt.Appendf(text, "edition: %d\n", s.Edition)
	}
	return jobtext.File(record.AddTo(text))
}

// Text returns the job as YAML for a request to a cluster. It is [Spec.Canonical], followed by a comment if the job is
// marked as resolved.
func (s *Spec) Text() []byte {
	record, text := defaults.Of(s), s.Canonical()
	if !record.Resolved {
		return text
	}
	if record.LacksEdition { // The receiver needs the field, to know that the edition is missing.
		text = fmt.Appendf(text, "version: %q\n", record.Version.Release())
	}
	return record.AddTo(text)
}

// statesTraining reports whether the job has its layers, and all training settings that have no default in the schema.
func (s *Spec) statesTraining() bool {
	return s.Pinned() && s.Has("optimizer") && s.Has("global_batch") && s.Epochs+s.Steps > 0 && (s.Has("loss") || s.Has("outputs"))
}

// markResolved marks a job that has just been decoded as resolved by the given version, which is 0 if it is unknown.
func (s *Spec) markResolved(v defaults.Version) {
	// The fields of the mark must not get into the canonical text, which is hashed.
	s.source.root.remove("version")
	s.source.root.remove("resolved")

	// A coordinator of release 0.12 applies the defaults of the version to a resolved job once more, and these two
	// versions add nothing to it.
	if v == 0 && s.Edition == edition.First {
		v = defaults.Release07
	} else if v == 0 {
		v = defaults.Release08
	}
	s.source.record.Mark = defaults.Mark{Version: v, Resolved: true}
}
