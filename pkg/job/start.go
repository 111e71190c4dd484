package job

import (
	"errors"
	"fmt"
	"iter"
	"regexp"
	"regexp/syntax"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Start describes a file of weights that training starts from, for fine-tuning. With the zero value, all parameters are
// initialized randomly.
type Start struct {
	// Weights is the path of the file, relative to the job's data root.
	Weights string
	// Vocabulary is the path of a file that lists one token for each row of the embedding matrix in the Weights file.
	// It is empty if the Weights file has its own vocabulary or needs none.
	Vocabulary string
	// SHA256 is the expected checksum, in hex, of the concatenated contents of the Weights file and the Vocabulary
	// file, if there is one. If SHA256 is empty, any content is accepted.
	SHA256 string
	// Standalone is true if the Weights file also contains the weights and tokenizers of the job's pretrained models.
	// The original files of those models are then not read.
	Standalone bool
	// Grow extends the model in the Weights file with input features for table values that it cannot yet distinguish,
	// such as new words and categories.
	Grow bool
	// Rename lists rules that rename the file's tensors. They are applied in order.
	Rename []Rename
	// Skip lists patterns for tensors that are not loaded. A pattern must match the tensor's whole name in the file,
	// before renaming.
	Skip []*regexp.Regexp
	// Scope restricts which files may be read, and maps paths to locations on this machine. A nil Scope allows all
	// files.
	Scope *pathscope.Scope
	// Optimizer is true if the Weights file also contains the optimizer's state. See nn.Plan.OptimizerTensors for the
	// names of those tensors.
	Optimizer bool
	// Epoch and Step give the position at which this job continues an earlier training run. They determine the order of
	// the records and the random numbers that the job gets.
	Epoch, Step int
}

// Rename is a rule that replaces each match of From in a tensor's name with To. In To, $1 stands for the first capture
// group of From.
type Rename struct {
	From *regexp.Regexp
	To   string
}

// Name maps the name of a tensor in the file to its name in the network, by applying the Rename rules. ok is false if a
// Skip pattern matches the tensor.
func (s *Start) Name(name string) (out string, ok bool) {
	for _, skip := range s.Skip {
		if skip.MatchString(name) {
			return "", false
		}
	}
	for _, r := range s.Rename {
		name = r.From.ReplaceAllString(name, r.To)
	}
	return name, true
}

// Fields yields the job field and the path of each file that the start section refers to.
func (s *Start) Fields() iter.Seq2[string, string] {
	return func(yield func(field, path string) bool) {
		if s.Weights != "" && yield("start.weights", s.Weights) && s.Vocabulary != "" {
			yield("start.vocabulary", s.Vocabulary)
		}
	}
}

func startFields() []nn.Field {
	return []nn.Field{
		{Name: "weights", Type: nn.TypeText, Required: true,
			Summary: "the .safetensors or .onnx file to load. Tensors are matched by name, and parameters that the file lacks are initialized at " +
				"random. If lockstep trained the model in the file, the job also inherits that model's preprocessing"},
		{Name: "vocabulary", Type: nn.TypeText,
			Summary: "the vocabulary of an embedding that another program trained. Give a text file with one token per line, in the order of the " +
				"embedding's rows, or a .json file that maps tokens to row numbers"},
		{Name: "sha256", Type: nn.TypeText,
			Summary: "the SHA-256 checksum of the weights file, concatenated with the vocabulary file if there is one. lockstep fills it in when you " +
				"submit the job, so that all workers start from the same weights"},
		{Name: "standalone", Type: nn.TypeBoolean, Default: false,
			Summary: "declares that the weights file also contains the job's pretrained models and their tokenizers, so their original files are not " +
				"needed. lockstep fills this in when you continue from a model with `model: FILE`"},
		{Name: "optimizer", Type: nn.TypeBoolean, Default: false,
			Summary: "also loads the optimizer's state from the weights file, in the form that `lockstep.torch` writes. For example, " +
				"`optimizer.mean.NAME` holds the running mean of the gradient of the parameter NAME, and `optimizer.steps.NAME` holds its step count. Missing " +
				"state starts at 0, and the learning rate schedule starts from its beginning"},
		{Name: "grow", Type: nn.TypeBoolean,
			Summary: "adds input features to the loaded model for words, categories and ranges of numbers that are new in your table. The new features " +
				"do not affect predictions until they are trained. With `model: FILE` or `model: auto`, lockstep turns this on if the data need it"},
		{Name: "epoch", Type: nn.TypeInteger, Default: 0, Min: bound(0), Max: bound(1e9),
			Summary: "the number of epochs that an earlier job with the same seed has finished. The new job continues that job's shuffling and random " +
				"numbers instead of repeating them. The new job's `epochs`, `steps` and schedule still count from 0"},
		{Name: "step", Type: nn.TypeInteger, Default: 0, Min: bound(0), Max: bound(1e9),
			Summary: "the number of steps that the earlier job had finished in its last epoch, if it stopped in the middle of that epoch. The new " +
				"job's first epoch consists of the remaining steps"},
		{Name: "skip", Type: nn.TypeTexts,
			Summary: "regular expressions for tensors that should not be loaded, such as those of the old head. An expression must match a tensor's " +
				"whole name in the file, before renaming"},
		{Name: "rename", Type: nn.TypeMappings, Summary: "rules that rename the file's tensors to match the names in your model. The rules are applied in order", Fields: []nn.Field{
			{Name: "from", Type: nn.TypeText, Required: true, Summary: "a regular expression for the part of the name to replace"},
			{Name: "to", Type: nn.TypeText, Required: true, Summary: "the replacement text, in which $1 stands for the first capture group"},
		}},
	}
}

var sha256Form = regexp.MustCompile(`^[0-9a-f]{64}$`)

// start decodes the job's start section, which describes the weights that training starts from.
func (d *decoder) start() Start {
	a := d.Mapping("start")
	s := Start{Weights: a.Text("weights"), Vocabulary: a.Text("vocabulary"), SHA256: a.Text("sha256"), Standalone: a.Bool("standalone"),
		Optimizer: a.Bool("optimizer"), Epoch: a.Int("epoch"), Step: a.Int("step"), Skip: d.patterns("start.skip", a.Texts("skip"))}
	s.Grow = a.Bool("grow")
	if s.SHA256 != "" && !sha256Form.MatchString(s.SHA256) {
		d.fail("start.sha256", "expected a SHA-256 checksum of 64 digits of 0-9 and a-f, got %.70q", s.SHA256)
	}
	for i, r := range a.Mappings("rename") {
		s.Rename = append(s.Rename, Rename{From: d.pattern(fmt.Sprintf("start.rename[%d].from", i), r.Text("from")), To: r.Text("to")})
	}
	return s
}

// patterns compiles regular expressions that must match whole names.
func (d *decoder) patterns(path string, texts []string) []*regexp.Regexp {
	var out []*regexp.Regexp
	for i, text := range texts {
		path := fmt.Sprintf("%s[%d]", path, i)
		if d.pattern(path, text) != nil {
			out = append(out, d.pattern(path, `^(?:`+text+`)$`))
		}
	}
	return out
}

// pattern compiles a regular expression. If text is invalid, it records an error for the field at path and returns nil.
func (d *decoder) pattern(path, text string) *regexp.Regexp {
	e, err := unicode15.Compile(text)
	if invalid, ok := errors.AsType[*syntax.Error](err); ok {
		d.fail(path, "not a regular expression: %s: `%s`", invalid.Code, invalid.Expr)
	} else if err != nil {
		d.fail(path, "not a regular expression: %v", err)
	}
	return e
}

// PinWeights records the hex checksum of the start.weights file in the job and its canonical YAML, so that workers can
// verify that they all start from the same file. It does nothing if the job has no start section.
func (s *Spec) PinWeights(sha256 string) {
	start := s.source.root.field("start")
	if start == nil || start.kind != mappingKind {
		return
	}
	s.Start.SHA256 = sha256
	start.put(seg{key: "sha256", index: -1}, start.at, &node{kind: scalarKind, at: start.at, value: sha256})
}
