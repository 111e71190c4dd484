package schema

import (
	"regexp"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

// Node names an entry of nn.Catalogue in a job: a layer of the model, the loss, the
// optimizer, the schedule, the recipe or a metric.
type Node struct {
	// Kind is the name of the catalogue entry, such as "dense".
	Kind string
	// Name lets other nodes refer to this one. It may be empty.
	Name string
	// From names the inputs of a layer: earlier layers, or features of the record, where
	// "input" is the only one. If it is empty, the layer reads the one before it.
	From []string
	// Fields holds the fields that were given: int64, float64, bool, string, or []any of
	// these; a Node or []Node for fields that name other entries.
	Fields map[string]any
	// Path is the node's place in the job, for errors: "model[3]", "loss".
	Path string
	// Blocks names the blocks whose output this layer computes. Expand sets it.
	Blocks []string
}

// Output connects a layer with a target, a loss and metrics.
type Output struct {
	// From names a layer or a block, and Target one of Input.Targets. Target may be empty if there is only one.
	From, Target string
	Loss         Node
	// Weight multiplies the mean loss; 0 stands for 1.
	Weight float64
	// Metrics are reported as "FROM/accuracy", after "FROM/loss".
	Metrics []Node
	// Path is the output's place in the job, for errors: "outputs[1]".
	Path string
}

// Entry describes one thing that a job file can name, such as a layer.
type Entry struct {
	Name string `json:"name"`
	// Class is layer, activation, loss, optimizer, schedule, recipe, metric, or a class
	// that another package adds.
	Class   string  `json:"kind"`
	Fields  []Field `json:"fields"`
	Summary string  `json:"summary"`
	// Shapes shows how a layer changes the shape of a record: "(a, b) -> (b, a)".
	Shapes string `json:"shapes,omitempty"`
}

// SameShape is the value of Entry.Shapes for layers that work element by element.
const SameShape = "(…) -> (…)"

// These are the classes of entries.
const (
	ClassLayer      = "layer"
	ClassActivation = "activation"
	classBlock      = "block"
	ClassLoss       = "loss"
	ClassOptimizer  = "optimizer"
	ClassSchedule   = "schedule"
	ClassMetric     = "metric"
	ClassRecipe     = "recipe"
)

// Lookup finds the kind that n names. If there is none, it suggests the nearest name.
func Lookup[K interface{ entry() Entry }](kinds []K, n Node, noun string, errs *Errors) (K, bool) {
	names := make([]string, len(kinds))
	for i, k := range kinds {
		names[i] = k.entry().Name
		if names[i] == n.Kind {
			return k, true
		}
	}
	var none K
	if n.Kind == "" {
		errs.Addf(n.Path, "%s is missing", withArticle(noun))
	} else {
		errs.Addf(n.Path, "unknown %s %q%s", noun, n.Kind, suggest.Hint(n.Kind, names))
	}
	return none, false
}

func (e Entry) entry() Entry { return e }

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
	// Optimizer replaces fields of the optimizer: beta1, beta2, rho, momentum or epsilon.
	Optimizer map[string]float64
	// Schedule replaces the schedule of the Spec, unless its Kind is empty.
	Schedule Node
	// Path is the group's place in the job, for errors: "groups[0]".
	Path string
}
