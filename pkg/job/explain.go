package job

import (
	"errors"
	"regexp"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// source holds the job file that a Spec was read from. It is kept so that errors found after decoding, such as a
// network that does not fit the data, can still be reported with line and column.
type source struct {
	file   string
	text   []byte
	root   *node
	reader Reader
	record defaults.Record
}

// FieldError is an error about a field of the job file.
type FieldError interface {
	error
	// FieldPath returns the path of the field, such as "data.train.images", and the error message without that path.
	FieldPath() (path, message string)
}

// Explain adds the job file's line, column and source text to each nn.Error and FieldError in err, and returns the
// result as Problems. If err contains neither type of error, Explain returns it unchanged.
func (s *Spec) Explain(err error) error {
	ps := newProblems(s.source.file, s.source.text)
	if err == nil || !explain(err, s.source.root, ps) {
		return err
	}
	return ps.err()
}

// CheckInput checks that the augmentations, the network and the loss are compatible with the input records.
// stepsPerEpoch is the number of training steps in one epoch of the data. CheckInput returns the plan of the network,
// or an error of type Problems.
func (s *Spec) CheckInput(in nn.Input, stepsPerEpoch int) (*nn.Plan, error) {
	if !s.Pinned() {
		return nil, s.Explain(nn.Error{Path: "model", Msg: "cannot check the network, because the pretrained model's files have not " +
			"been located yet. Call prepare.New first, and use the job that it returns"})
	}
	mixed, err := dataset.CheckAugment(s.Augment, in)
	if mixed { // Augmentations that mix records are only allowed for data with a single target.
		target := in.AllTargets()[0]
		target.Mixed = true
		in.Targets = []nn.Target{target}
	}
	plan, misfit := nn.NewPlan(s.Network(stepsPerEpoch), in)
	if err := errors.Join(err, misfit); err != nil {
		return nil, s.Explain(err)
	}
	return plan, nil
}

// explain walks the error tree of err, and adds each error that refers to a job field to the problem list ps. It
// reports whether it found such an error. If it did, unrelated errors that were joined with that error are added too,
// at the position of the root node.
func explain(err error, root *node, ps *problems) bool {
	switch e := err.(type) {
	case nn.Error:
		ps.addFinding(root.placeOf(e), finding.Of(e, e.Path), e.Error())
		return true
	case FieldError:
		path, message := e.FieldPath()
		ps.addFinding(root.locate(path), finding.Of(e, path), path+": "+message)
		return true
	case interface{ Unwrap() error }:
		return explain(e.Unwrap(), root, ps)
	case interface{ Unwrap() []error }:
		found := false
		var others []error
		for _, inner := range e.Unwrap() {
			if explain(inner, root, ps) {
				found = true
			} else {
				others = append(others, inner)
			}
		}
		for i := 0; found && i < len(others); i++ {
			ps.add(root.at, "%v", others[i])
		}
		return found
	}
	return false
}

// placeOf returns the position in the job file of the key or value that e refers to. An error without a path refers to
// the whole file.
func (n *node) placeOf(e nn.Error) place {
	if e.Key != "" {
		for _, entry := range n.find(e.Path).entries {
			if entry.key == e.Key {
				return entry.at
			}
		}
	}
	if e.Path == "" {
		return wholeFile()
	}
	return n.locate(repetition.ReplaceAllString(e.Path, ""))
}

// repetition matches the " (in …)" part of a field path, which identifies one repetition of a repeated block of layers.
var repetition = regexp.MustCompile(` \(in [^()]*\)`)

// plain converts a subtree to ordinary Go maps, slices and scalars.
func plain(n *node) any {
	switch n.kind {
	case listKind:
		list := make([]any, len(n.items))
		for i, item := range n.items {
			list[i] = plain(item)
		}
		return list
	case mappingKind:
		return plainMapping(n)
	}
	return n.value
}

func plainMapping(n *node) map[string]any {
	m := make(map[string]any, len(n.entries))
	for _, e := range n.entries {
		m[e.key] = plain(e.value)
	}
	return m
}
