package finetune

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
)

// Use says how a model is applied as it was published. Its fields are those of prepare.Use.
type Use struct {
	Model, Target, Labeled string
	Text                   []string
	Folder                 *pretrained.Folder
	Kind                   pretrained.Kind
}

// Published describes the job that applies a model without training.
type Published struct {
	// Data is the data section, in YAML.
	Data   string
	Output pretrained.Output
	// Objective may lack the loss, which then follows from the target, and the metrics.
	draft.Objective
}

// Classifier returns the job that classifies texts or images with a published head, or else embeds them.
func (u Use) Classifier() (p Published) {
	describe := publishedText
	if u.Kind == pretrained.ImageModel {
		describe = publishedImages
	}
	p.Data, p.Output = describe(u, u.Folder.Config)
	switch h := headOf(u.Model, u.Folder.Config); {
	case p.Output != pretrained.Labels: // an embedding has no loss of its own
		p.Loss = draft.Numbers.Objective().Loss
	case u.Labeled == "" || len(h.labels) != 1: // otherwise the target tells a logit from a number
		p.Loss = h.goal().Objective().Loss
	}
	return p
}

// HasHead reports whether a model was saved by a class of transformers with a suffix, such as
// ForSequenceClassification.
func HasHead(c pretrained.Config, suffix string) bool {
	classes, _ := c["architectures"].([]any)
	return slices.ContainsFunc(classes, func(class any) bool { return strings.HasSuffix(fmt.Sprint(class), suffix) })
}

// publishedText describes a table of texts for a published model.
func publishedText(u Use, c pretrained.Config) (data string, output pretrained.Output) {
	if len(u.Text) == 0 {
		u.Text = []string{"text"}
	}
	var columns []string
	for _, name := range u.Text {
		columns = append(columns, strconv.Quote(name)+": text")
	}
	targets, h := []string{strconv.Quote(cmp.Or(u.Target, "label"))}, headOf(u.Model, c)
	prompts := ""
	switch output = pretrained.Labels; {
	case !HasHead(c, "ForSequenceClassification") && !u.Folder.PooledHead:
		output, prompts = pretrained.Embedding, u.promptsField()
	case h.goal() == draft.Classes:
		columns = append(columns, targets[0]+": category")
	case len(h.labels) > 1 && (u.Target == "" || h.goal() == draft.Numbers): // a column for each, unless one lists the labels
		targets = nil
		for _, label := range h.labels {
			targets = append(targets, strconv.Quote(label))
		}
	}
	return fmt.Sprintf("{format: csv, train: %q, target: [%s], columns: {%s}%s}",
		cmp.Or(u.Labeled, "records"), strings.Join(targets, ", "), strings.Join(columns, ", "), prompts), output
}

// publishedImages describes a folder of images for a published model.
func publishedImages(u Use, c pretrained.Config) (data string, output pretrained.Output) {
	data = fmt.Sprintf("{format: images, train: %q}", cmp.Or(u.Labeled, "records"))
	if timmClasses, _ := c["num_classes"].(float64); timmClasses == 0 && !HasHead(c, "ForImageClassification") {
		return data, pretrained.Embedding
	}
	return data, pretrained.Labels
}
