package job

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/jobtext"
)

// This file decides whether a job file is resolved. It is if it says so, in the field "resolved" or in the comment of a
// defaults.Mark. Two kinds of files are resolved without saying so: those that releases 0.9 to 0.12 saved, and those of
// lockstep.torch. Every other job gets today's defaults.

// ModuleWeights is the name of the file of initial weights in the jobs that lockstep.torch writes.
const ModuleWeights = "start.safetensors"

// withMark returns a job that has just been decoded, marked as resolved if it is. written is its file without overrides.
func (s *Spec) withMark(written *source) (*Spec, error) {
	comment, stated := defaults.MarkOf(written.text), versionOf(written.root)
	version := cmp.Or(stated, versionOf(s.source.root))
	if comment.Resolved {
		version = comment.Version
	}

	switch field := s.Value("resolved"); {
	case field == false:
		return s.With(Setting{Path: "resolved"}, Setting{Path: "version"})
	case field == true, comment.Resolved, written.isSavedWithoutField():
	case s.isFromModule(written):
		version = 0
	default:
		// Files of release 0.8 name their version in the comment. So does every request of the previous release.
		if comment.Version < defaults.Newest-1 {
			s.source.record.Version = comment.Version
		}
		s.source.record.Version = cmp.Or(versionOf(s.source.root), s.source.record.Version)
		return s, nil
	}

	// An override may have replaced the model. Nothing that was decided for the old model holds then.
	if !s.statesTraining() {
		s.source.record.Notes = []string{"the job is marked as resolved, but leaves its model or its training open, so it gets today's defaults"}
		return s.With(Setting{Path: "resolved"}, Setting{Path: "version"})
	}

	s.markResolved(version)
	if version < defaults.Release09 {
		return s, nil
	}
	s.source.record.LacksEdition = stated != 0 && version <= defaults.Release012 && !s.Has("edition")

	// Return to the normal form, which overrides and YAML tools do not keep. Only a default that an override has added is
	// dropped. The job lacks the path of a field if it has that field in a short form.
	file := Spec{source: written}
	normal, err := s.Normalized(func(path string) bool { return file.Has(path) || !s.Has(path) })
	if err != nil || version <= defaults.Release012 {
		return normal, err
	}
	return normal.WithoutImpliedEdition(), nil // Spec.File has added it.
}

// isFromModule reports whether lockstep.torch has translated the job from a PyTorch script. The script has decided every
// setting, and a default would make the weights differ from PyTorch's. A script that asks for a plan gets only that plan.
func (s *Spec) isFromModule(written *source) bool {
	return s.Data.Format == "arrays" && scalarOf(written.root.field("start").field("weights")) == ModuleWeights && s.statesTraining()
}

// isSavedWithoutField reports whether a file is a resolved job that one of the releases 0.9 to 0.12 has saved. Such a
// file has only its version as a mark. This rule reads stored data, so it must never change.
//
// Those releases always stated the lanes and the learning rate, but so do many files that people write. The file must
// therefore also be exactly what they printed: the normal form, in their layout. A file that is mistaken for a
// resolved job would silently miss the defaults that keep its test set clean.
func (s source) isSavedWithoutField() bool {
	if v := versionOf(s.root); v < defaults.Release09 || v > defaults.Release012 || s.root.field("lanes") == nil {
		return false
	}
	spec, err := s.decodeWith(nil, newProblems(s.file, s.text))
	if err != nil || !spec.statesTraining() || spec.NeedsPlan() || !spec.Has("optimizer."+spec.Net.Optimizer.Kind+".lr") {
		return false
	}
	normal, err := spec.Normalized(func(string) bool { return true })
	return err == nil && slices.Equal(settingLines(s.text), settingLines(jobtext.Portable(normal.Canonical())))
}

// settingLines returns the lines of a job file, without blank lines and comment lines. It also leaves out the line with
// which releases 0.11 and 0.12 ended the file of a language model that shares no prefix.
func settingLines(text []byte) (lines []string) {
	for line := range bytes.Lines(text) {
		line = bytes.TrimRight(line, " \r\n")
		if len(line) > 0 && line[0] != '#' && string(line) != "shared_prefix: false" {
			lines = append(lines, string(line))
		}
	}
	return lines
}
