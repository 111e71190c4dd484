package finetune

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
)

// Use describes a request to run a pretrained model as it was published, without fine-tuning. prepare.Use documents the
// fields that the caller sets.
type Use struct {
	Model, Target, Labeled string
	Text                   []string
	Folder                 *pretrained.Folder
	Kind                   pretrained.Kind
}

// Published describes the job that runs a pretrained model without training.
type Published struct {
	// Data is the data section, in YAML.
	Data   string
	Output pretrained.Output
	// The embedded Objective holds the job's loss and metrics, both of which may be empty. An empty loss is derived
	// from the target later.
	draft.Objective
}

// Classifier describes the job that classifies texts or images with the model's published head. If the model has no
// head, the job computes embeddings instead.
func (u Use) Classifier() (p Published) {
	describe := publishedText
	if u.Kind == pretrained.ImageModel {
		describe = publishedImages
	}
	p.Data, p.Output = describe(u, u.Folder.Config)
	switch h := headOf(u.Model, u.Folder.Config); {
	case p.Output != pretrained.Labels: // An embedding has no natural loss, so use the regression loss as a placeholder.
		p.Loss = draft.Numbers.Objective().Loss
	// If the head has a single output and the data are labeled, do not set a loss yet. The target will show whether the
	// output is a logit or a regression value.
	case u.Labeled == "" || len(h.labels) != 1:
		p.Loss = h.goal().Objective().Loss
	}
	return p
}

// HasHead reports whether the model was saved by a transformers class whose name has the given suffix, such as
// ForSequenceClassification.
func HasHead(c pretrained.Config, suffix string) bool {
	classes, _ := c["architectures"].([]any)
	return slices.ContainsFunc(classes, func(class any) bool { return strings.HasSuffix(fmt.Sprint(class), suffix) })
}

// publishedText returns the data section and the output kind for running a published model on a table of texts.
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
	output = pretrained.Labels
	switch {
	case !HasHead(c, "ForSequenceClassification") && !u.Folder.PooledHead:
		output, prompts = pretrained.Embedding, u.promptsField()
	case h.goal() == draft.Classes:
		columns = append(columns, targets[0]+": category")
	// Expect one target column per label, unless the user gave a single column that lists the labels.
	case len(h.labels) > 1 && (u.Target == "" || h.goal() == draft.Numbers):
		targets = nil
		for _, label := range h.labels {
			targets = append(targets, strconv.Quote(label))
		}
	}
	return fmt.Sprintf("{format: csv, train: %q, target: [%s], columns: {%s}%s}",
		cmp.Or(u.Labeled, "records"), strings.Join(targets, ", "), strings.Join(columns, ", "), prompts), output
}

// publishedImages returns the data section and the output kind for running a published model on a folder of images.
func publishedImages(u Use, c pretrained.Config) (data string, output pretrained.Output) {
	// State the published crop, so that the answers are those of the model's own library. A job would otherwise get the
	// whole image. Ignore the error: it is reported when the job is resolved.
	crop := ""
	if fields, err := u.Folder.Preprocessing(); err == nil {
		crop = fmt.Sprintf(", stretch: %v, crop_pct: %v", fields["stretch"], fields["crop_pct"])
	}
	data = fmt.Sprintf("{format: images, train: %q%s}", cmp.Or(u.Labeled, "records"), crop)
	if timmClasses, _ := c["num_classes"].(float64); timmClasses == 0 && !HasHead(c, "ForImageClassification") {
		return data, pretrained.Embedding
	}
	return data, pretrained.Labels
}
