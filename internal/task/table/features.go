package table

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
)

// setFeatures turns on data.hf_features for a Hugging Face dataset, so that the dataset's declared class names and
// images are used. It does so only if the job was created without a job file or sets model.auto.one_line. A job that
// continues a model does not get the field, so that it keeps the model's numeric classes. The exception is a table with
// images, which cannot be read without the field.
func (a *auto) setFeatures(ctx context.Context) (err error) {
	table, ok := a.Data.Options.(*dataset.CSV)
	if !ok {
		return nil
	}
	// Ignore the error: if it matters, profiling the table reports it.
	features, _ := dataset.HFFeatures(ctx, a.Data, a.Root)
	images := slices.Contains(slices.Collect(maps.Values(features)), profile.Image)
	wanted := a.Auto.OneLine && (images || a.Start.Weights == "" && len(features) > 0)
	if wanted && !a.Has("data.hf_features") && !a.readsAsStored(table, features) {
		a.Set("data.hf_features", true)
		_, err = a.Apply()
	}
	if a.Value("data.hf_features") == true {
		a.hfFeatures = features
	} else if images {
		a.imageRemedy = ". For the images of this Hugging Face dataset, use " + remedy.Set("data.hf_features", true)
	}
	return err
}

// readsAsStored reports whether the job relies on a Hugging Face dataset's raw columns. That is the case if it refers
// to the members of an image column, or treats classes as numbers.
func (a *auto) readsAsStored(table *dataset.CSV, features map[string]string) bool {
	named := slices.Concat(slices.Collect(maps.Keys(table.Columns)), slices.Concat(slices.Collect(maps.Values(table.Inputs))...))
	for name, kind := range features {
		if table.Columns[name] == profile.Number || kind == profile.Image && slices.ContainsFunc(named, func(c string) bool { return strings.HasPrefix(c, name+".") }) {
			return true
		}
	}
	_, err := strconv.Atoi(table.Positive)
	return err == nil || draft.IsNumericLoss(a.Net.Loss)
}

// classifier returns the model for a Hugging Face dataset with one text or image column and a label, if the job has an
// encoder for that column. The model is the encoder with a linear head, which the transformers library can load. In all
// other cases it returns nil.
func (n *tableNet) classifier(inputs map[string][]string, targets []profile.Column) list {
	if len(inputs) != 1 || len(targets) != 1 || n.hfFeatures[targets[0].Name] == "" || n.Has("outputs") {
		return nil
	}
	for input, columns := range inputs {
		if model := n.encoder(columns); model != "" {
			return list{object{"pretrained": object{"model": model, "mode": "frozen", "from": input}}}
		}
	}
	return nil
}
