package job

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// feature is something that a job may use, and that older releases lack.
type feature struct {
	level  int // the feature level of the first release that has it; see buildinfo.FeatureLevel
	usedBy func(*Spec) bool
}

// features lists what has been added to resolved jobs since release 0.11. Older fields imply an edition instead.
//
// Add every new field, value, layer or data rule that workers must understand. Never change a released entry, because
// the entries also decide which release a model file names as its oldest reader.
func features() []feature {
	return []feature{
		{14, hasField("data.masks")},
		{14, hasField("data.appended_at")},
		{14, hasField("data.unseen")},
		{14, hasMetric("average_precision", "spearman")},
		{14, hasField("data.text_files")},
		{14, hasField("tune_thresholds")},
		{14, hasNewSplitter},
		{14, hasSplitField("column")},
		{14, hasSplitField("copies")},
		{14, stratifiesGroups},
		{14, func(s *Spec) bool { return s.Net.Int8OnlyInTraining }},
		{14, func(s *Spec) bool { return s.Data.Rules() >= int(rules.CleanedChats) }},
		{14, hasFamily("mobilenetv3_", "efficientnet_", "convnext_")},
		{15, hasSplitField("new_values")},
		{15, hasField("mean_weights")},
		{15, hasField("batch_norm_window")},
		{15, hasField("calibrate_start")},
		{15, hasField("data.row_id")},
		{15, hasField("data.rounded_copies")},
		{15, hasField("data.checksums")},
		{15, hasField("data.unseen.every_class")},
	}
}

// FeatureLevel returns the feature level that a worker needs to train this resolved job. Release 0.7 has level 9, and
// each later release has the next number. The level follows from the job's edition and from the fields that it uses.
// Unlike the edition, it has no effect on the weights, and is not stored in the job.
func (s *Spec) FeatureLevel() int {
	level := s.Edition // An edition is numbered after the level of the release that introduced it.
	for _, f := range features() {
		if f.usedBy(s) {
			level = max(level, f.level)
		}
	}
	return level
}

func hasField(path string) func(*Spec) bool {
	return func(s *Spec) bool { return s.Has(path) }
}

// hasMetric matches the jobs that report one of the given metrics, for any of their outputs.
func hasMetric(kinds ...string) func(*Spec) bool {
	return func(s *Spec) bool {
		metrics := slices.Clone(s.Net.Metrics)
		for _, o := range s.Net.Outputs {
			metrics = append(metrics, o.Metrics...)
		}
		return slices.ContainsFunc(metrics, func(m nn.Node) bool { return slices.Contains(kinds, m.Kind) })
	}
}

// hasFamily matches the jobs with a pretrained model whose architecture's name begins with one of the prefixes.
func hasFamily(prefixes ...string) func(*Spec) bool {
	matches := func(p Pretrained) bool {
		return p.Network != nil && slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(p.Network.Family, prefix) })
	}
	return func(s *Spec) bool { return slices.ContainsFunc(s.Pretrained, matches) }
}

// hasSplitField matches the jobs whose test set or validation set has the given setting.
func hasSplitField(key string) func(*Spec) bool {
	return func(s *Spec) bool { return s.Has("data.test."+key) || s.Has("data.validation."+key) }
}

// hasNewSplitter matches the jobs whose data.splitter release 0.11 rejects. Its format tagged lacks the field.
func hasNewSplitter(s *Spec) bool {
	return s.Data.Splitter == dataset.ContentSplitter || s.Data.Format == "tagged" && s.Has("data.splitter")
}

func stratifiesGroups(s *Spec) bool {
	test, validation := s.Data.Test, s.Data.Validation
	return test.Group+validation.Group != "" && (test.Stratify || validation.Stratify)
}
