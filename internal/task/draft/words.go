package draft

import (
	"cmp"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const (
	// WordsSuffix ends the name of the embedding of a text in the default model of a table.
	WordsSuffix = "_words"
	// SlowWords is the factor of its learning rate where its own group, which needs AdamW, does not apply.
	SlowWords = 0.1
	// MaxWordStep bounds its learning rate in that group; from 2 on, the decay would diverge.
	MaxWordStep = 0.1
)

// SuitsWordGroups reports whether a job's optimizer, which may be open, is AdamW with decay. The groups would also multiply l1.
func SuitsWordGroups(optimizer nn.Node) bool {
	decays := optimizer.Fields["weight_decay"] == nil || Number(optimizer.Fields["weight_decay"]) > 0
	return cmp.Or(optimizer.Kind, "adamw") == "adamw" && decays && Number(optimizer.Fields["l1"]) == 0
}

// Number returns the value of a numeric field of a job, or 0.
func Number(field any) float64 {
	if whole, ok := field.(int64); ok {
		return float64(whole)
	}
	v, _ := field.(float64)
	return v
}

// WordGroups returns the groups of a job that have just one such embedding, as the path of each by its pattern.
func WordGroups(spec *job.Spec) map[string]string {
	paths := map[string]string{}
	for _, g := range spec.Net.Groups {
		if match := Texts(spec.Value(g.Path + ".match")); len(match) == 1 && strings.HasSuffix(match[0], WordsSuffix+".weight") {
			paths[match[0]] = g.Path
		}
	}
	return paths
}
