package draft

import (
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/job"
)

const (
	// WordsSuffix ends the name of the embedding of a text in the default model of a table.
	WordsSuffix = "_words"
	// SlowWords is the factor of its learning rate where its own group, which needs AdamW, does not apply.
	SlowWords = 0.1
)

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
