package draft

import (
	"cmp"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const (
	// WordsSuffix is the suffix of the layer names of word embeddings in the default model for tables.
	WordsSuffix = "_words"
	// SlowWords is the learning rate factor of a word embedding that cannot get its own parameter group, for example
	// because the optimizer is not AdamW.
	SlowWords = 0.1
	// MaxWordStep is the highest learning rate of a word embedding in its own parameter group. At a rate of 2 or more,
	// its weight decay would diverge.
	MaxWordStep = 0.1
)

// SuitsWordGroups reports whether the parameter groups for word embeddings work with an optimizer. That requires AdamW,
// or no optimizer yet, with weight decay. It also requires that there is no l1 penalty, which the groups' factors would
// scale too.
func SuitsWordGroups(optimizer nn.Node) bool {
	decays := optimizer.Fields["weight_decay"] == nil || Number(optimizer.Fields["weight_decay"]) > 0
	return cmp.Or(optimizer.Kind, "adamw") == "adamw" && decays && Number(optimizer.Fields["l1"]) == 0
}

// Number converts the value of a numeric job field to float64. It returns 0 if the value is missing or not a number.
func Number(field any) float64 {
	if whole, ok := field.(int64); ok {
		return float64(whole)
	}
	v, _ := field.(float64)
	return v
}

// WordGroups finds the job's parameter groups that match exactly one word embedding. It maps each group's pattern to
// the group's path in the job.
func WordGroups(spec *job.Spec) map[string]string {
	paths := map[string]string{}
	for _, g := range spec.Net.Groups {
		if match := Texts(spec.Value(g.Path + ".match")); len(match) == 1 && strings.HasSuffix(match[0], WordsSuffix+".weight") {
			paths[match[0]] = g.Path
		}
	}
	return paths
}
