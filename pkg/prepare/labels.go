package prepare

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// usePublishedLabels gives the classes of m the order of the published classifier that the model
// ends with. The data names them as the model does, or by their numbers.
func usePublishedLabels(spec *job.Spec, m *shard.Manifest) error {
	i := slices.IndexFunc(spec.Pretrained, func(p job.Pretrained) bool { return p.Last && p.Output == pretrained.Labels })
	if i < 0 || len(m.Fit.Classes) == 0 {
		return nil
	}
	p := spec.Pretrained[i]
	labels := publishedLabels(p)
	numbers := make([]string, len(labels))
	for i := range numbers {
		numbers[i] = strconv.Itoa(i)
	}
	for _, names := range [][]string{labels, numbers} {
		if !slices.ContainsFunc(m.Fit.Classes, func(class string) bool { return !slices.Contains(names, class) }) {
			return spec.Data.Continue(m, &shard.Manifest{Fit: shard.Fit{Classes: names}}, false, true)
		}
	}
	first := func(names []string) string { return strings.Join(names[:min(len(names), 12)], ", ") }
	return nn.Error{Path: "data.target", Msg: fmt.Sprintf("has the classes %s, but %s has the labels %s; use those or their numbers from 0, or train a new head with output: head",
		first(m.Fit.Classes), p.Model, first(labels))}
}

// publishedLabels returns the names of the outputs of a published classifier.
func publishedLabels(p job.Pretrained) []string {
	labels := p.Config.Labels()
	if labels != nil {
		return labels
	}
	for _, l := range slices.Backward(p.Network.Layers) {
		if units, ok := l.Fields["units"].(int); ok {
			for i := range units {
				labels = append(labels, "LABEL_"+strconv.Itoa(i))
			}
			break
		}
	}
	return labels
}
