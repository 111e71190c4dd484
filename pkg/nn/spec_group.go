package nn

import (
	"regexp"
)

// Group sets the learning rate and weight decay of some parameters. A parameter belongs
// to the first group of the Spec that matches its name, or to none.
type Group struct {
	// Match holds patterns for names of parameters, such as "stem.weight". Each must
	// match a whole name.
	Match []*regexp.Regexp
	// LRFactor multiplies the learning rate, in addition to the layer's own lr_factor. A
	// layer whose parameters all have the factor 0 is frozen: it works as in inference.
	LRFactor float64
	// DecayFactor multiplies the optimizer's weight_decay and l1.
	DecayFactor float64
	// Path is the group's place in the job, for errors: "groups[0]".
	Path string
}

// GroupFields returns the fields of a group in a job file.
func GroupFields() []Field {
	return []Field{
		{Name: "match", Type: TypeTexts, Required: true,
			Summary: "regular expressions that match whole names of parameters as in a model file, such as stem.weight; a parameter belongs to the first group that matches"},
		number("lr_factor", 1, "factor of the learning rate; 0 freezes the parameters, and a layer without trained parameters works as in inference").min(0),
		number("decay_factor", 1, "factor of the optimizer's weight_decay and l1; often 0 for biases and normalization layers").min(0),
	}
}

// inGroup reports whether the group matches the name.
func inGroup(g *Group, name string) bool {
	for _, m := range g.Match {
		if m.MatchString(name) {
			return true
		}
	}
	return false
}
