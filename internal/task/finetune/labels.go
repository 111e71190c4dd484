package finetune

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// maxOutputs limits the number of label names that are generated, in case a damaged configuration has a huge count.
const maxOutputs = 1 << 20

// OutputNames returns the names of the outputs of a published classifier.
func OutputNames(c pretrained.Config) []string {
	if names := c.Labels(); names != nil {
		return names
	}
	count, _ := c["num_labels"].(float64)
	timmCount, _ := c["num_classes"].(float64)
	return numbered("LABEL_", int(min(max(cmp.Or(count, timmCount, 2), 1), maxOutputs)))
}

func numbered(prefix string, n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = prefix + strconv.Itoa(i)
	}
	return names
}

// FitTargetToHead adapts a table's target to a published classification head. A target column without a declared type
// gets the type that the head predicts. Multiple target columns are put in the order of the head's outputs.
func (p *Pinner) FitTargetToHead(e *Entry) error {
	table, ok := p.Data.Options.(*dataset.CSV)
	if !ok || e.Output != pretrained.Labels || table.Target == "" {
		return nil
	}
	h := headOf(e.Model, e.Folder.Config)
	// Do not normalize a numeric target, because the head was trained on its original scale.
	if table.Columns[table.Target] != profile.Category {
		p.Set("data.normalise_target", "none")
	}
	switch {
	case !e.Last || len(table.Outputs) > 0 || len(h.labels) == 1:
	case len(table.Targets) == 0 && table.Columns[table.Target] == "" && h.goal() != draft.Numbers && !strings.ContainsAny(table.Target, ".["):
		p.Replace("data.columns."+table.Target, map[draft.Goal]string{draft.Classes: profile.Category, draft.Labels: profile.List}[h.goal()])
	// No column is named after a label, so the columns are matched to the outputs by position.
	case !slices.ContainsFunc(table.Targets, func(name string) bool { return slices.Contains(h.labels, name) }):
	case len(table.Targets) != len(h.labels) || !Within(table.Targets, h.labels):
		return h.mismatch("columns", table.Targets)
	default:
		p.Replace("data.target", h.labels)
	}
	return nil
}

// UsePublishedLabels reorders the classes or labels in the training set's manifest, so that they match the outputs of
// the pretrained classification head that the job keeps. The data must use either the model's label names or their
// indexes.
func UsePublishedLabels(spec *job.Spec, m *shard.Manifest) error {
	h, ok := publishedHead(spec)
	own, published := m.Fit.Classes, &shard.Manifest{}
	order := &published.Fit.Classes
	if len(m.Fit.Target) == 1 { // The target is a list of labels, or belongs to a named output.
		published.Fit.Target = slices.Clone(m.Fit.Target)
		own, order = m.Fit.Target[0].Categories, &published.Fit.Target[0].Categories
	}
	switch {
	case !ok || len(own) == 0:
		return nil
	// The head's single output is the logit of the second class.
	case len(h.labels) == 1 && len(own) == 2 && len(m.Input.Target.Shape) == 0:
		if own[0] != h.labels[0] {
			return nil
		}
		*order = []string{own[1], own[0]}
	case Within(own, h.labels):
		*order = h.labels
	case Within(own, numbered("", len(h.labels))):
		*order = numbered("", len(h.labels))
	default:
		return h.mismatch("classes", own)
	}
	return spec.Data.Continue(m, published, false, true)
}

// Within reports whether the first list of names is a subset of the second.
func Within(names, others []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(others, name) })
}

// mismatch returns the error for a target whose classes or columns do not match the head's labels.
func (h head) mismatch(what string, names []string) error {
	first := func(names []string) string { return strings.Join(names[:min(len(names), 12)], ", ") }
	advice := "use the model's labels, or their indices counted from 0"
	if what == "columns" {
		advice = "name one target column for each label"
	}
	return nn.Error{Path: "data.target", Msg: fmt.Sprintf("the target has the %s %s, but %s has the labels %s; %s, or train a new head with %s",
		what, first(names), h.model, first(h.labels), advice, remedy.Set("model.output", "head"))}
}

// TargetWarnings returns warnings if a table job's loss or positive class is probably not what the user intends for its
// target.
func TargetWarnings(spec *job.Spec, fit *shard.Fit) (warnings []dataset.Warning) {
	table, loss := spec.Data.Options.(*dataset.CSV), spec.Net.Loss.Kind
	h, keepsHead := publishedHead(spec)
	regression := len(fit.Target) == 1 && slices.Contains([]string{"mse", "mae", "huber"}, loss)
	switch {
	case regression && fit.Target[0].Type == profile.List:
		warnings = append(warnings, dataset.Warning{Field: "loss", Message: fmt.Sprintf("%s is a regression loss, so the model predicts unbounded "+
			"scores instead of probabilities for the labels of %q; use %s", loss, table.Target, draft.BinaryLoss)})
	case regression && keepsHead && h.givesLogits() && fit.Target[0].Low >= 0 && len(fit.Columns) == 2:
		warnings = append(warnings, dataset.Warning{Field: "loss", Message: fmt.Sprintf("with %s, the scores of %s will no longer be logits, "+
			"because a regression on %q changes their scale; use %s with labels from 0 to 1", loss, h.model, table.Target, draft.BinaryLoss)})
	case keepsHead && len(h.labels) == 1 && len(fit.Classes) == 2 && table.Positive == "" && fit.Classes[1] != h.labels[0] && !meansYes(fit.Classes[1]):
		warnings = append(warnings, dataset.Warning{Field: "data.positive", Message: fmt.Sprintf("is not set, so a high score from %s is taken to mean "+
			"the class %q; if that is wrong, set data.positive to the positive class", h.model, fit.Classes[1])})
	}
	return warnings
}

func meansYes(class string) bool {
	return slices.Contains([]string{"1", "1.0", "true", "yes", "positive", "relevant"}, unicode15.ToLower(class))
}
