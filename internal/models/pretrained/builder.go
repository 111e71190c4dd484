package pretrained

import (
	"cmp"
	"maps"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/format/hfconfig"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// fields holds the settings of a layer, keyed by name.
type fields = map[string]any

// builder appends layers to a network. Its methods take and return layer names without the Options.Name prefix. If no
// inputs are given for a layer, it reads the output of the previous layer.
type builder struct {
	values
	*Network
	options       Options
	convolutional bool // true if the hidden states are a feature map
	// neck is the neck of the model's family, or nil.
	neck func(b *builder)

	input      string  // the name of the layer that outputs the tokens or pixels
	tokenTable string  // the name of the token embedding layer
	tiedHead   bool    // true if the language model head shares its weights with the token embedding layer
	softcap    float64 // the soft cap on a language model's logits; 0 means none
	transposed bool    // true if the files store dense weights as (inputs, outputs)
	inHead     bool    // true once the backbone is complete and the head is being built

	// last is the name of the most recent layer, and scope is the name of the most recent explicitly named layer.
	last, scope string
	// anonymous counts the unnamed layers since the last explicitly named one. It is used to generate their names.
	anonymous int
}

func qualify(prefix, name string) string {
	if prefix == "" {
		return name
	}
	return prefix + "." + name
}

// layer appends a layer without parameters, and returns its name. If name is empty, a name is generated from the last
// explicitly named layer.
func (b *builder) layer(kind, name string, f fields, from ...string) string {
	b.anonymous++
	if name == "" {
		name = b.scope + "." + kind + strconv.Itoa(b.anonymous)
	} else {
		b.scope, b.anonymous = name, 0
	}
	n := nn.Node{Kind: kind, Name: qualify(b.options.Name, name), Fields: f, Path: b.options.Path + " (" + name + ")"}
	for _, input := range from {
		n.From = append(n.From, qualify(b.options.Name, input))
	}
	if len(b.Layers) == 0 && b.options.From != "" {
		n.From = []string{b.options.From}
	}
	b.Layers, b.last = append(b.Layers, n), name
	return name
}

// weighted appends a layer with parameters, and records where the model's files store them. In the backbone, the
// fine-tuning mode decides whether the layer is trained, is frozen, or gets a LoRA adapter.
func (b *builder) weighted(kind, name string, f fields, from ...string) string {
	o, source := b.options, Source{Name: name, Prefix: b.prefix, Head: b.inHead, Transposed: kind == "dense" && b.transposed && !b.inHead}
	switch {
	case kind == "dense" && !b.inHead && b.adapt(name):
		f["lora_rank"], f["lora_alpha"] = o.Rank, cmp.Or(o.Alpha, float64(o.Rank))
		if o.LoRADropout > 0 {
			f["lora_dropout"] = o.LoRADropout
		}
	case o.Mode != Full && !b.inHead:
		f["lr_factor"] = 0.0
	}
	if o.Tie != "" {
		f["tie"] = qualify(o.Tie, name)
	}
	b.sources[qualify(o.Name, name)] = source
	return b.layer(kind, name, f, from...)
}

// source lets the callback modify the Source of the most recently appended layer. A Source describes how the model's
// weight files store a layer's tensors.
func (b *builder) source(change func(s *Source)) {
	name := qualify(b.options.Name, b.last)
	s := b.sources[name]
	change(&s)
	b.sources[name] = s
}

func (b *builder) dense(name string, units int, bias bool, from ...string) string {
	return b.weighted("dense", name, fields{"units": units, "bias": bias}, from...)
}

// pointwise appends a dense layer that the model's files store as a 1 × 1 convolution.
func (b *builder) pointwise(name string, units int) {
	b.dense(name, units, true)
	b.source(func(s *Source) { s.weightAxes = 4 })
}

func (b *builder) layerNorm(name string, epsilon float64, from ...string) string {
	return b.weighted("layer_norm", name, fields{"epsilon": epsilon}, from...)
}

// embedding appends the token embedding layer, and sets b.Vocabulary.
func (b *builder) embedding(name string) string {
	b.Vocabulary = b.size("vocab_size")
	b.tokenTable = b.weighted("embedding", name, fields{"dim": b.Width, "tokens": b.Vocabulary, "column": 0}, b.input)
	return b.tokenTable
}

// positions appends a table of learned position embeddings with the given number of rows. offset is the index of the
// row for the first position. In models with a nonzero offset, such as RoBERTa, the row before it belongs to the
// padding token, whose ID is offset-1.
func (b *builder) positions(name string, rows, offset int) string {
	b.MaxLength = rows - offset
	f := fields{"size": rows, "offset": offset}
	if !b.flag(hfconfig.SkipsPadding, false) || offset == 0 {
		return b.weighted("positions", name, f)
	}
	f["skip_token"] = offset - 1
	return b.weighted("positions", name, f, b.last, b.input)
}

// rate reads a dropout rate from the configuration. It returns 0 if the options disable dropout, or if the layer is in
// a frozen backbone.
func (b *builder) rate(key string, def float64) float64 {
	if rate := b.number(key, def); b.options.Dropout && (b.options.Mode != Frozen || b.inHead) {
		return rate
	}
	return 0
}

func (b *builder) dropout(rate float64) {
	if rate > 0 {
		b.layer("dropout", "", fields{"rate": rate})
	}
}

// residual appends a residual connection. It adds the output of an earlier layer, named by skip, to the output of the
// most recent layer.
func (b *builder) residual(skip string) string { return b.layer("add", "", nil, b.last, skip) }

// pool appends a layer that pools the hidden states into one vector, followed by the architecture's neck if it has one.
// An empty kind selects the architecture's default pooling.
func (b *builder) pool(kind string) {
	kind = cmp.Or(kind, b.Pooling)
	if b.convolutional {
		b.layer(map[string]string{"mean": "global_avg_pool", "max": "global_max_pool"}[kind], "pooling", nil)
	} else {
		b.layer("sequence_pool", "pooling", fields{"kind": kind})
	}

	if b.neck != nil {
		// The neck belongs to the backbone, even if it is the head that asks for the pooling.
		inHead := b.inHead
		b.inHead = false
		b.neck(b)
		b.inHead = inHead
	}
}

// hiddenHead appends a hidden dense layer to the classification head, with as many outputs as inputs. The layer is
// loaded from the model's files if they contain it, even if the rest of the head is newly initialized. Otherwise it is
// initialized randomly. inBackbone is true if the layer's name in the files has the backbone's prefix, such as "bert.".
func (b *builder) hiddenHead(name string, inBackbone bool) {
	b.weighted("dense", name, fields{"units": b.Width, "init": "normal"})
	b.source(func(s *Source) {
		s.Optional = b.options.Output == Head
		if !inBackbone {
			s.Prefix = ""
		}
	})
}

// classifier appends the last layer of a head.
func (b *builder) classifier(name string, more fields) {
	f := fields{"init": "normal"}
	maps.Copy(f, more)
	if b.options.Output == Labels {
		f["units"] = cmp.Or(len(b.config.Labels()), b.sizeOr("num_labels", b.sizeOr("num_classes", 2)))
	}
	b.weighted("dense", name, f)
	b.source(func(s *Source) { s.Prefix, s.New = "", b.options.Output == Head })
}

// languageHead appends the layer that computes the next-token logits. This layer gets no LoRA adapter, so that it stays
// tied to the embeddings when the adapters are merged.
func (b *builder) languageHead() {
	f := fields{"units": b.Vocabulary, "bias": false}
	b.inHead = true
	if b.options.Mode != Full {
		f["lr_factor"] = 0.0
	}
	if b.softcap != 0 {
		f["softcap"] = b.softcap
	}
	if b.tiedHead {
		f["tie"] = qualify(b.options.Name, b.tokenTable)
		b.tiedTo = []string{b.prefix + b.tokenTable + ".weight", b.tokenTable + ".weight"}
	}
	b.weighted("dense", "lm_head", f)
	b.source(func(s *Source) { s.Prefix = "" })
}

// linearTokenHead appends a head for token classification, which consists of dropout and one linear layer.
func linearTokenHead(b *builder, dropout float64) {
	b.dropout(dropout)
	b.classifier("classifier", nil)
}

// decoderHead appends a head that classifies a text from the hidden state of its last token.
func decoderHead(b *builder) {
	b.pool("last")
	b.classifier("score", fields{"bias": false})
}

// imageHead returns a function that appends an image classification head, which is one linear layer on the pooled
// features. A new head is initialized with zeros, because the gradients from a random head would distort the pretrained
// features early in training.
func imageHead(name string) func(b *builder) {
	return func(b *builder) {
		b.pool("")
		b.classifier(name, fields{"init": "zeros"})
	}
}
