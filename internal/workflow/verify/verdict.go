package verify

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/history/provenance"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// ErrUndecided means that the retrained model differs, but that this does not prove the original wrong. Either a known
// difference between releases can explain the mismatch, or this build fails its self-test. In the first case, verify
// the model with the release that trained it.
var ErrUndecided = errors.New("undecided")

// These are the values of Verdict.Compared, which states what was compared.
const (
	WholeFile = "file"
	// Tensors means that only the tensors of the two model files were compared, and not their metadata. That is the
	// case for models from before edition 9, whose metadata cannot be reproduced. An edition is a version of the
	// numerics.
	Tensors = "tensors"
)

// Verdict is the result of a verification, as printed by `lockstep verify --json`.
type Verdict struct {
	Verified      bool   `json:"verified"`
	Undecided     bool   `json:"undecided"`
	Trained       bool   `json:"trained"` // Trained is true if the model was retrained, and false if only its data was checked.
	Compared      string `json:"compared,omitempty"`
	WeightsSHA256 string `json:"weights_sha256"`
	Edition       int    `json:"edition"`
	// Files maps each job field, such as data.train, to the file that was used for it.
	Files       map[string]string `json:"files"`
	Differences []string          `json:"differences"`
	Reasons     []string          `json:"reasons,omitempty"` // Reasons explains why the result is undecided.

	// changedField is the job field, such as data.test, of the first dataset split whose records differ from those that
	// the model recorded. It is empty if all splits match.
	changedField string
	continued    bool  // continued is true if an earlier release may have begun the model's training.
	selfTest     error // selfTest is the error from this build's self-test, if it failed.
}

// compare records the differences between the original model file and the retrained one.
func (v *Verdict) compare(file, again *model.File, j *prepare.Job) {
	v.Trained, v.Compared = true, Tensors
	if v.Edition >= edition.First {
		v.Compared = WholeFile
		v.Differences = append(v.Differences, file.Differences(again)...)
		if len(v.Differences) == 0 {
			return
		}
	}

	tensors := tensorDifferences(file, again)
	if v.Compared == Tensors {
		v.Differences = append(v.Differences, tensors...)
	}
	// Look for known differences between releases only if the tensors differ, and not just the metadata.
	if len(tensors) > 0 {
		earliest := provenance.EarliestEdition(j.Spec, v.Edition)
		v.continued = earliest < v.Edition
		v.Reasons = edition.Reasons(earliest, provenance.Traits(j))
	}
}

// decide sets the fields Verified and Undecided. It takes into account the differences between the original and the
// retrained model, their possible explanations, and the result of this build's self-test.
func (v *Verdict) decide(selfTest error) {
	if selfTest != nil && len(v.Differences) > 0 {
		v.selfTest = selfTest
		v.Reasons = append(v.Reasons, selfTest.Error())
	}
	v.Undecided = len(v.Reasons) > 0
	v.Verified = v.Trained && len(v.Differences) == 0
}

// maxDifferences is the maximum number of differences that an error message lists.
const maxDifferences = 12

// listed formats up to maxDifferences differences as indented lines, for appending to an error message.
func listed(differences []string) (text string) {
	for i, d := range differences {
		if i == maxDifferences {
			return text + fmt.Sprintf("\n  and %d more", len(differences)-i)
		}
		text += "\n  " + d
	}
	return text
}

// Err returns an error that lists the differences, or nil if there are none. The model's path is used in the message.
func (v *Verdict) Err(path string) error {
	if len(v.Differences) == 0 {
		return nil
	}

	text := "the data differ from the data that the model was trained on"
	if v.Trained {
		text = "training its job again on the same data gave a different model"
	}
	text += listed(v.Differences)
	if !v.Trained {
		text += "\nif the data are in other files than those above, name them: --set " + cmp.Or(v.changedField, "data.train") + "=PATH"
	}

	if !v.Undecided {
		return fmt.Errorf("%s is not verified: %s", path, text)
	}
	if v.selfTest != nil {
		return fmt.Errorf("%s is %w: %s\n%w", path, ErrUndecided, text, v.selfTest)
	}
	if v.continued {
		return fmt.Errorf("%s is %w: %s\nan earlier release of lockstep may have started this training (see data.rules in its job). "+
			"These known changes since that release can explain the mismatch:\n  %s\n"+
			"to get a model that can be verified, train the job again with this release",
			path, ErrUndecided, text, strings.Join(v.Reasons, "\n  "))
	}
	return fmt.Errorf("%s is %w: %s\nit was trained with an earlier revision of lockstep's arithmetic (edition %d). "+
		"These known changes since then can explain the mismatch:\n  %s\nfor a definite answer, verify it with the release that trained it",
		path, ErrUndecided, text, v.Edition, strings.Join(v.Reasons, "\n  "))
}
