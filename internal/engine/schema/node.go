package schema

import (
	"regexp"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

// Node is one use of an entry of nn.Catalogue in a job. It can be a layer of the model, the loss, the optimizer, the
// schedule, the recipe or a metric.
type Node struct {
	// Kind is the name of the catalogue entry, such as "dense".
	Kind string
	// Name lets other nodes refer to this one. It may be empty.
	Name string
	// From lists the inputs of a layer by name. Each is an earlier layer or a feature of the record. If the record has
	// only one feature, the name "input" also refers to it. If From is empty, the layer reads the output of the
	// previous layer.
	From []string
	// Fields holds the fields that were given. A value is an int64, float64, bool or string, or an []any of these. A
	// field that refers to other catalogue entries holds a Node or a []Node.
	Fields map[string]any
	// Path is the node's location in the job, such as "model[3]" or "loss", for error messages.
	Path string
	// Blocks lists the names of the blocks, such as residual blocks, that end with this layer and so have the same
	// output. Expand sets it.
	Blocks []string
}

// Output connects a layer with a target, a loss and metrics.
type Output struct {
	// From is the name of the layer or block that computes the output. Target is the name of one of Input.Targets, and
	// may be empty if there is only one target.
	From, Target string
	Loss         Node
	// Weight multiplies this output's mean loss in the total loss. 0 means 1.
	Weight float64
	// Metrics are computed for this output. They are reported after "FROM/loss", with names such as "FROM/accuracy",
	// where FROM is the value of From.
	Metrics []Node
	// Path is the output's location in the job, such as "outputs[1]", for error messages.
	Path string
}

// Entry describes one item that a job file can refer to by name, such as a kind of layer.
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

// These are the classes of catalogue entries.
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

// Lookup returns the catalogue entry in the given list whose name is n.Kind. If there is none, it adds an error that
// suggests the most similar name, and returns false. The error uses the given noun, such as "layer".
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
	// Optimizer overrides fields of the optimizer for this group. The keys can be beta1, beta2, rho, momentum and
	// epsilon.
	Optimizer map[string]float64
	// Schedule replaces the schedule of the Spec, unless its Kind is empty.
	Schedule Node
	// Path is the group's location in the job, such as "groups[0]", for error messages.
	Path string
}
