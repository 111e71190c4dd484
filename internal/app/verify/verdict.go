package verify

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/provenance"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// ErrUndecided means that a known difference between releases can explain a mismatch. The release that
// trained the model can decide. A build that fails its self-test cannot decide either.
var ErrUndecided = errors.New("undecided")

// The values of Verdict.Compared.
const (
	WholeFile = "file"
	Tensors   = "tensors" // the metadata of editions before 9 cannot be reproduced
)

// Verdict is the output of verify --json.
type Verdict struct {
	Verified      bool              `json:"verified"`
	Undecided     bool              `json:"undecided"`
	Trained       bool              `json:"trained"` // the model was trained again
	Compared      string            `json:"compared,omitempty"`
	WeightsSHA256 string            `json:"weights_sha256"`
	Edition       int               `json:"edition"`
	Files         map[string]string `json:"files"` // by the field of the job
	Differences   []string          `json:"differences"`
	Reasons       []string          `json:"reasons,omitempty"` // why it is undecided

	changedField string // the first split whose records differ, if any do
	continued    bool   // an earlier release may have begun the training
	selfTest     error  // of this build
}

// compare records how a model differs from the one that its job has given again.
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
	if len(tensors) > 0 {
		earliest := provenance.EarliestEdition(j.Spec, v.Edition)
		v.continued = earliest < v.Edition
		v.Reasons = edition.Reasons(earliest, provenance.Traits(j))
	}
}

// decide concludes from the differences, their reasons, and the result of this build's self-test.
func (v *Verdict) decide(selfTest error) {
	if selfTest != nil && len(v.Differences) > 0 {
		v.selfTest = selfTest
		v.Reasons = append(v.Reasons, selfTest.Error())
	}
	v.Undecided = len(v.Reasons) > 0
	v.Verified = v.Trained && len(v.Differences) == 0
}

// maxDifferences is the number of differences that an error lists.
const maxDifferences = 12

// listed returns the first differences, each in an indented line after a line break.
func listed(differences []string) (text string) {
	for i, d := range differences {
		if i == maxDifferences {
			return text + fmt.Sprintf("\n  and %d more", len(differences)-i)
		}
		text += "\n  " + d
	}
	return text
}

// Err returns an error that lists the differences, or nil if there are none. path names the model.
func (v *Verdict) Err(path string) error {
	if len(v.Differences) == 0 {
		return nil
	}

	text := "the data are not those that it records"
	if v.Trained {
		text = "it differs from the model that its job and data give"
	}
	text += listed(v.Differences)
	if !v.Trained {
		text += "\nif other files than those above hold the data, name them: --set " + cmp.Or(v.changedField, "data.train") + "=PATH"
	}

	if !v.Undecided {
		return fmt.Errorf("%s is not verified: %s", path, text)
	}
	if v.selfTest != nil {
		return fmt.Errorf("%s is %w: %s\n%w", path, ErrUndecided, text, v.selfTest)
	}
	if v.continued {
		return fmt.Errorf("%s is %w: %s\nit has the data.rules of an earlier release; if that release began its training, a known difference can explain the mismatch:\n  %s\n"+
			"for a model that can be verified, train its job again", path, ErrUndecided, text, strings.Join(v.Reasons, "\n  "))
	}
	return fmt.Errorf("%s is %w: %s\nit is of edition %d, and a known difference can explain that:\n  %s\nto decide, verify it with the release that trained it",
		path, ErrUndecided, text, v.Edition, strings.Join(v.Reasons, "\n  "))
}
