package job

import (
	"fmt"
	"iter"
	"regexp"
	"strings"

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
			Summary: "a .safetensors or .onnx file; tensors are loaded by name, and the others are initialized at random. The job inherits how a model of lockstep reads its input"},
		{Name: "vocabulary", Type: nn.TypeText,
			Summary: "for an embedding that another program trained: a file with the token of each row, one per line, or a .json object from tokens to rows"},
		{Name: "sha256", Type: nn.TypeText,
			Summary: "the checksum of the weights, followed by the vocabulary if there is one; filled in when the job is submitted, so that all workers start alike"},
		{Name: "standalone", Type: nn.TypeBoolean, Default: false,
			Summary: "the file also has the weights and tokenizers of the pretrained models, whose own files are not read; filled in for `model: FILE`"},
		{Name: "optimizer", Type: nn.TypeBoolean, Default: false,
			Summary: "the file also has the optimizer's state, as `lockstep.torch` writes it: arrays such as `optimizer.mean.NAME`, and a parameter's earlier updates in `optimizer.steps.NAME`. Missing ones start at 0, and so does the schedule"},
		{Name: "grow", Type: nn.TypeBoolean,
			Summary: "the inputs of a table get features for new words, categories and ranges of numbers, which have no effect at first; filled in for `model: FILE` and automatic jobs whose data need it"},
		{Name: "epoch", Type: nn.TypeInteger, Default: 0, Min: bound(0), Max: bound(1e9),
			Summary: "epochs that an earlier job with the same seed has finished. This job gets the order of records and the random numbers of the next ones; its length and its schedule still count from 0"},
		{Name: "step", Type: nn.TypeInteger, Default: 0, Min: bound(0), Max: bound(1e9),
			Summary: "steps of the next epoch that it has finished. This job then has only the rest of that epoch"},
		{Name: "skip", Type: nn.TypeTexts,
			Summary: "regular expressions that match the whole names of tensors not to load, such as those of the old head"},
		{Name: "rename", Type: nn.TypeMappings, Summary: "replacements in the file's tensor names, applied in order", Fields: []nn.Field{
			{Name: "from", Type: nn.TypeText, Required: true, Summary: "a regular expression"},
			{Name: "to", Type: nn.TypeText, Required: true, Summary: "the replacement of what it matches; $1 is its first group"},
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
		d.fail("start.sha256", "expected 64 digits of 0-9 and a-f, got %.70q", s.SHA256)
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
	if err != nil {
		d.fail(path, "not a regular expression: %s", strings.TrimPrefix(err.Error(), "error parsing regexp: "))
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
