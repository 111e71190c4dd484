package pretrained

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Output says where the network ends.
type Output string

// The outputs.
const (
	Hidden    Output = "hidden"    // the hidden state of every position; a ResNet's feature map
	Embedding Output = "embedding" // one vector per record
	Head      Output = "head"      // a new head for classes or numbers; its size follows from the target
	Labels    Output = "labels"    // the classifier that the model was published with
	Tokens    Output = "tokens"    // a language model's scores for the next token, at every position
)

// Mode says what is trained besides the head.
type Mode string

// The modes.
const (
	Full   Mode = "full"   // all parameters
	LoRA   Mode = "lora"   // adapters of low rank on the dense layers of the backbone
	Frozen Mode = "frozen" // nothing
)

// Options say how a pretrained model becomes part of a network.
type Options struct {
	// Name names the last layer and is the prefix of all others. It may be empty.
	Name string
	// From names the input; "" is the preceding layer, or the only input of the record.
	From string
	// Path is the place in the job, for errors.
	Path   string
	Output Output
	Mode   Mode
	// Rank and Alpha are those of LoRA.
	Rank  int
	Alpha float64
	// Dropout keeps the dropout of the configuration. A frozen backbone never has any.
	Dropout bool
	// Pooling makes one vector of the hidden states: mean, max, first or last. With Head, a linear
	// layer follows it. Without it, Head is the family's own, and Embedding pools as suits the family.
	Pooling string
	// PerToken makes Head and Labels classify each token instead of the record.
	PerToken bool
	// Normalize scales an Embedding to length 1.
	Normalize bool
	// Tie is the Name of an earlier network of the same model whose parameters this one shares.
	Tie string
	// Targets are the target_modules of LoRA, as in PEFT, separated by spaces; "" is all-linear.
	Targets string
	// LoRADropout is the dropout rate of the adapters' inputs.
	LoRADropout float64
}

// Network holds the layers of a pretrained model.
type Network struct {
	Layers []nn.Node
	// Family is the model_type or timm's architecture, Kind its kind.
	Family string
	Kind   Kind
	// Class begins the names of the family's classes in transformers, such as "Bert"; it is "" for timm.
	// Pooler means that the class without a head has a dense layer named pooler.dense.
	Class  string
	Pooler bool
	// Pooling is the pooling that suits the family.
	Pooling string
	// Width is the size of a hidden state. For text, Vocabulary is the number of token embeddings, and
	// MaxLength the largest number of tokens.
	Width, Vocabulary, MaxLength int
	// EmbeddingSize is the size of the output Embedding, which a model may truncate.
	EmbeddingSize int
	// ImageSize is the height and width that an image must have; 0 if the model takes any.
	ImageSize int

	prefix  string            // of the backbone in files with a head
	tiedTo  []string          // the names in the files of the matrix that a tied language head uses
	shared  string            // the name of the embeddings, if the files may have them as the head's matrix instead
	sources map[string]Source // by the name of a layer

	adapted map[string]bool // for each dense layer of the backbone, by Source.Name: whether it has a LoRA adapter
	rank    int
	alpha   float64
}

// Source says how a tensor of a network is stored in the files of a model.
type Source struct {
	// Name is the name in a file without a head. Prefix precedes it in a file with one.
	Name, Prefix string
	// Module, unless it is "", is the folder of the sentence-transformers module whose file has the tensor. It begins Name.
	Module string
	// Transposed means that a matrix is stored as (inputs, outputs).
	Transposed bool
	// Bare means that the tensor is stored under the name of its layer, with a leading axis of size 1.
	Bare bool
	// Head means that the tensor belongs to the head.
	Head bool
	// New tensors are initialized at random: adapters and a new head. Optional ones are if the
	// files lack them.
	New, Optional bool

	sole bool // stored under the name of its layer, in its own shape
}

// Shape returns the shape in the files of a tensor that has the given shape in the network.
func (s Source) Shape(shape []int) []int {
	shape = slices.Clone(shape)
	if s.Transposed {
		slices.Reverse(shape)
	}
	if s.Bare {
		return slices.Insert(shape, 0, 1)
	}
	return shape
}

// Source returns the source of a tensor, by its name in the network. ok is false if the tensor
// belongs to another part of the network.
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
	return s, true
}

// Build returns the layers of a model. It refuses, by name, an unknown architecture and every
// value of the configuration that is not implemented.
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
	b := &builder{values: config, options: o, convolutional: f.convolutional,
		Network: &Network{Family: f.name, Kind: f.kind, Class: f.class, Pooler: f.pooler, Pooling: f.pooling(), prefix: f.prefix, sources: map[string]Source{}}}
	b.adapted, b.rank, b.alpha = map[string]bool{}, o.Rank, o.Alpha
	b.only("quantization_config")
	if b.harmless("auto_map"); !f.publishedWithCode {
		b.only("auto_map")
	}
	b.only("pruned_heads", map[string]any{})
	b.input = b.layer("identity", "inputs", nil)
	if f.backbone(b); b.tiedHead {
		b.shared = b.tokenTable + ".weight"
	}
	b.checkTargets()
	b.finish(f)
	return b.Network
}

func (o Options) check(f family) error {
	switch {
	case o.Mode != Full && o.Mode != LoRA && o.Mode != Frozen:
		return fmt.Errorf("mode is %q; expected full, lora or frozen", o.Mode)
	case o.Mode == LoRA && o.Rank < 1:
		return fmt.Errorf("the rank of LoRA is %d; expected at least 1", o.Rank)
	case o.Mode == LoRA && f.convolutional:
		return fmt.Errorf("LoRA adapts dense layers, but %s consists of convolutions; choose mode full or frozen", f.name)
	case f.convolutional && o.Pooling != "" && o.Pooling != "mean" && o.Pooling != "max":
		return fmt.Errorf("pooling is %q, but %s computes a feature map; choose mean or max", o.Pooling, f.name)
	case o.PerToken && f.kind != TextEncoder:
		return fmt.Errorf("token classification needs a text encoder such as BERT, but %s is not one; choose another model", f.name)
	case o.PerToken && (o.Pooling != "" || o.Output == Embedding):
		return errors.New("token classification needs a vector for each token; remove pooling, and choose the output head, labels or hidden")
	case o.Output == Tokens && f.kind != LanguageModel:
		return fmt.Errorf("%s is not a language model, so it does not predict tokens; choose another output or model", f.name)
	}
	return nil
}

// finish appends the layers behind the backbone.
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
		if b.EmbeddingSize = min(b.section(SentenceConfig).sizeOr("truncate_dim", size), size); b.EmbeddingSize < size {
			b.layer("slice", "truncate", fields{"end": b.EmbeddingSize}) // as sentence-transformers, without normalizing again
		}
	case Head, Labels:
		switch b.inHead = true; {
		case o.PerToken && f.tokenHead != nil:
			f.tokenHead(b)
		case o.PerToken:
			linearTokenHead(b, bertHeadDropout(b))
		case o.Pooling == "":
			f.head(b)
		default:
			b.pool(o.Pooling)
			b.classifier("classifier", fields{"init": "zeros"}) // a random head would first distort the features
		}
	default:
		*b.errs = append(*b.errs, fmt.Errorf("output is %q; expected hidden, embedding, head, labels or tokens", o.Output))
	}
	if o.Name != "" {
		b.Layers = append(b.Layers, nn.Node{Kind: "identity", Name: o.Name, Path: o.Path})
	}
}
