package pretrained

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Output selects what the network of a pretrained model outputs.
type Output string

// These are the possible outputs.
const (
	Hidden    Output = "hidden"    // the hidden state of every position, or the feature map of a convolutional network
	Embedding Output = "embedding" // one vector per record
	Head      Output = "head"      // a new classification or regression head, sized for the target
	Labels    Output = "labels"    // the classifier that the model was published with
	Tokens    Output = "tokens"    // a language model's scores for the next token, at every position
)

// Mode selects which parameters are trained in addition to the head.
type Mode string

// These are the fine-tuning modes.
const (
	Full   Mode = "full"   // all parameters
	LoRA   Mode = "lora"   // low-rank adapters on the dense layers of the backbone
	Frozen Mode = "frozen" // no parameters of the backbone
)

// Options configures how [Build] turns a pretrained model into layers of a network.
type Options struct {
	// Name is the name of the model's last layer, and the prefix of the names of its other layers. It may be empty.
	Name string
	// From is the name of the model's input. If it is "", the model reads the preceding layer, or the record's only
	// input if there is no such layer.
	From string
	// Path is the path of the model's entry in the job file, for error messages.
	Path   string
	Output Output
	Mode   Mode
	// Rank and Alpha are the rank and the alpha of the LoRA adapters.
	Rank  int
	Alpha float64
	// Dropout enables the dropout rates in the model's configuration. A frozen backbone never uses dropout.
	Dropout bool
	// Pooling selects how the hidden states are reduced to one vector: mean, max, first or last. For the output Head, a
	// single linear layer follows the pooling. If Pooling is empty, Head uses the architecture's own head, and
	// Embedding uses the architecture's default pooling.
	Pooling string
	// PerToken makes a classifier (the outputs Head and Labels) classify each token instead of the whole record.
	PerToken bool
	// Normalize scales an Embedding to length 1.
	Normalize bool
	// Tie is the Name of an earlier instance of the same model in the network. If it is set, both instances share their
	// parameters.
	Tie string
	// Targets lists the layers that get LoRA adapters, separated by spaces, like target_modules in PEFT. "" means
	// all-linear.
	Targets string
	// LoRADropout is the dropout rate of the adapters' inputs.
	LoRADropout float64
}

// Network holds the layers of a pretrained model.
type Network struct {
	Layers []nn.Node
	// Family is the name of the architecture: the model_type, or the architecture of a timm model. Kind is the kind of
	// that architecture.
	Family string
	Kind   Kind
	// Class is the prefix of the architecture's class names in transformers, such as "Bert". It is "" for timm models.
	// Pooler is true if the base class, such as BertModel, has a dense layer named pooler.dense.
	Class  string
	Pooler bool
	// Pooling is the architecture's default way to pool the hidden states into one vector.
	Pooling string
	// Width is the size of a hidden state, or of the neck's output if the network includes a neck. For text models,
	// Vocabulary is the number of token embeddings, and MaxLength is the maximum number of input tokens.
	Width, Vocabulary, MaxLength int
	// EmbeddingSize is the length of the embedding vector when Options.Output is Embedding, after any truncation that
	// the model applies.
	EmbeddingSize int
	// ImageSize is the required height and width of an input image. It is 0 if the model accepts any size.
	ImageSize int

	prefix string // prefix is the prefix of the backbone's tensor names in weight files that also contain a head.
	// tiedTo lists the names under which the files may store the embedding matrix that a tied language model head uses.
	tiedTo []string
	// shared is the name of the token embedding matrix if it is tied to the language model head, and "" otherwise. Some
	// weight files store a tied matrix only under the head's name.
	shared  string
	sources map[string]Source // sources describes how the files store each layer's tensors, keyed by layer name.

	// adapted records whether each dense layer of the backbone has a LoRA adapter. It is keyed by Source.Name.
	adapted map[string]bool
	rank    int
	alpha   float64
}

// Source describes how a tensor of the network is stored in the model's weight files.
type Source struct {
	// Name is the tensor's name in a weight file that holds only the backbone. In a file that also holds a head, the
	// name is Prefix + Name.
	Name, Prefix string
	// Module is the folder of the sentence-transformers module that stores the tensor, or "" for other tensors. Name
	// starts with Module.
	Module string
	// Transposed means that a matrix is stored as (inputs, outputs).
	Transposed bool
	// Bare is true if the tensor is stored under the name of its layer, without a suffix such as ".weight", and with an
	// extra leading axis of size 1.
	Bare bool
	// Head means that the tensor belongs to the head.
	Head bool
	// New is true for tensors that are initialized instead of loaded, such as LoRA adapters and a new head. Optional is
	// true for tensors that are loaded if the files have them, and initialized otherwise.
	New, Optional bool

	// sole is true if the tensor is stored under the name of its layer, without a suffix such as ".weight". Unlike with
	// Bare, it has no extra leading axis.
	sole bool
	// weightAxes is set where the network has a dense layer and the files have a 1 × 1 convolution, or the other way
	// around. It is 4 if the files store the weight as (outputs, inputs, 1, 1), and 2 for (outputs, inputs).
	weightAxes int
}

// Shape converts the shape that the tensor has in the network to the shape that it has in the weight files.
func (s Source) Shape(shape []int) []int {
	shape = slices.Clone(shape)
	if s.Transposed {
		slices.Reverse(shape)
	}
	if s.weightAxes > 0 {
		return append(shape, 1, 1)[:s.weightAxes]
	}
	if s.Bare {
		return slices.Insert(shape, 0, 1)
	}
	return shape
}

// Source returns how the weight files store the tensor with the given name in the network. ok is false if the tensor
// does not belong to this pretrained model.
func (n *Network) Source(tensor string) (s Source, ok bool) {
	layer, own := tensor, ""
	for !ok {
		i := strings.LastIndexByte(layer, '.')
		if i < 0 {
			return Source{}, false
		}
		layer, own = layer[:i], tensor[i+1:]
		s, ok = n.sources[layer]
	}
	if !s.Bare && !s.sole {
		s.Name += "." + own
	}
	s.New = s.New || strings.HasPrefix(own, "lora_")
	s.Transposed = s.Transposed && own == "weight"
	if own != "weight" {
		s.weightAxes = 0
	}
	return s, true
}

// Build returns the layers of the model that c describes. It returns an error that names the architecture if that is
// unknown, or that lists each configuration value that is not implemented.
func Build(c Config, o Options) (*Network, error) {
	f, err := findFamily(c)
	if err != nil {
		return nil, err
	}
	if err := o.check(f); err != nil {
		return nil, err
	}
	var errs []error
	n := f.build(newValues("config.json", c, &errs), o)
	if len(errs) > 0 {
		return nil, errors.Join(errs...)
	}
	return n, nil
}

func (f family) build(config values, o Options) *Network {
	b := &builder{values: config, options: o, convolutional: f.convolutional, neck: f.neck,
		Network: &Network{Family: f.name, Kind: f.kind, Class: f.class, Pooler: f.pooler, Pooling: f.pooling(), prefix: f.prefix, sources: map[string]Source{}}}
	b.adapted, b.rank, b.alpha = map[string]bool{}, o.Rank, o.Alpha
	b.only("quantization_config")
	b.harmless("auto_map")
	if !f.publishedWithCode {
		b.only("auto_map")
	}
	b.only("pruned_heads", map[string]any{})
	b.input = b.layer("identity", "inputs", nil)
	f.backbone(b)
	if b.tiedHead {
		b.shared = b.tokenTable + ".weight"
	}
	b.checkTargets()
	b.finish(f)
	return b.Network
}

func (o Options) check(f family) error {
	switch {
	case o.Mode != Full && o.Mode != LoRA && o.Mode != Frozen:
		return fmt.Errorf("the fine-tuning mode is %q; expected full, lora or frozen", o.Mode)
	case o.Mode == LoRA && o.Rank < 1:
		return fmt.Errorf("the rank of LoRA is %d; expected at least 1", o.Rank)
	case o.Mode == LoRA && f.convolutional:
		return fmt.Errorf("LoRA adapts dense layers, but %s consists of convolutions; choose mode full or frozen", f.name)
	case f.convolutional && o.Pooling != "" && o.Pooling != "mean" && o.Pooling != "max":
		return fmt.Errorf("pooling is %q, but %s is a convolutional network, which does not support that pooling; choose mean or max", o.Pooling, f.name)
	case o.PerToken && f.kind != TextEncoder:
		return fmt.Errorf("token classification needs a text encoder such as BERT, but %s is not one; choose another model", f.name)
	case o.PerToken && (o.Pooling != "" || o.Output == Embedding):
		return fmt.Errorf("token classification needs one output per token, so it cannot use pooling or the output \"embedding\". "+
			"Remove pooling, and set the output to head, labels or hidden, as in %s", remedy.Set("model.output", "head"))
	case o.Output == Tokens && f.kind != LanguageModel:
		return fmt.Errorf("%s is not a language model, so it does not predict tokens; choose another output or model", f.name)
	}
	return nil
}

// finish appends the layers that follow the backbone, as Options.Output selects.
func (b *builder) finish(f family) {
	o := b.options
	switch o.Output {
	case Hidden:
	case Tokens:
		b.languageHead()
	case Embedding:
		b.pool(o.Pooling)
		size := b.project()
		if o.Normalize {
			b.layer("l2_norm", "normalize", nil)
		}
		b.EmbeddingSize = min(b.section(SentenceConfig).sizeOr("truncate_dim", size), size)
		if b.EmbeddingSize < size {
			// Like sentence-transformers, do not normalize again after truncating.
			b.layer("slice", "truncate", fields{"end": b.EmbeddingSize})
		}
	case Head, Labels:
		b.inHead = true
		switch {
		case o.PerToken && f.tokenHead != nil:
			f.tokenHead(b)
		case o.PerToken:
			linearTokenHead(b, bertHeadDropout(b))
		case o.Pooling == "":
			f.head(b)
		default:
			b.pool(o.Pooling)
			// Start from zeros, because the gradients from a random head would distort the pretrained features.
			b.classifier("classifier", fields{"init": "zeros"})
		}
	default:
		*b.errs = append(*b.errs, fmt.Errorf("output is %q; expected hidden, embedding, head, labels or tokens", o.Output))
	}
	if o.Name != "" {
		b.Layers = append(b.Layers, nn.Node{Kind: "identity", Name: o.Name, Path: o.Path})
	}
}
