package table

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
)

// setFeatures sets data.hf_features for a Hugging Face dataset in the one-line command. A start model keeps
// the numbers of its classes, unless the table has images, which are of no use without the features.
func (a *auto) setFeatures(ctx context.Context) (err error) {
	table, ok := a.Data.Options.(*dataset.CSV)
	if !ok {
		return nil
	}
	features, _ := dataset.HFFeatures(ctx, a.Data, a.Root) // profiling reports what matters of an error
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

// readsAsStored reports whether the job names the members of an image, or takes classes for numbers.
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

// classifier returns the model for a Hugging Face dataset that has one text or image and its label, if
// there is an encoder for it: that encoder with a linear head, which transformers can load. Otherwise it is nil.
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
