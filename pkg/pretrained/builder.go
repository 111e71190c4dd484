package pretrained

import (
	"cmp"
	"maps"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/format/hfconfig"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// fields are those of a layer.
type fields = map[string]any

// builder appends layers to a network. Its methods take and return names without the prefix of
// Options.Name. A layer without inputs reads the one before it.
type builder struct {
	values
	*Network
	options       Options
	convolutional bool // as in family

	input      string  // the layer that holds the tokens or pixels
	tokenTable string  // the layer with the embeddings of tokens
	tiedHead   bool    // a language model's head uses tokenTable
	softcap    float64 // of a language model's logits; 0 means none
	transposed bool    // the files store dense weights as (inputs, outputs)
	inHead     bool    // the backbone is complete

	last, scope string // the last layer, and the last one that was given a name
	anonymous   int    // the number of layers since scope
}

func qualify(prefix, name string) string {
	if prefix == "" {
		return name
	}
	return prefix + "." + name
}

// layer appends a layer without parameters. An empty name is derived from the preceding layer's.
func (b *builder) layer(kind, name string, f fields, from ...string) string {
	if b.anonymous++; name == "" {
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

// weighted appends a layer with parameters, which are frozen unless the mode trains them.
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

// source changes the source of the last layer's tensors.
func (b *builder) source(change func(s *Source)) {
	name := qualify(b.options.Name, b.last)
	s := b.sources[name]
	change(&s)
	b.sources[name] = s
}

func (b *builder) dense(name string, units int, bias bool, from ...string) string {
	return b.weighted("dense", name, fields{"units": units, "bias": bias}, from...)
}

func (b *builder) layerNorm(name string, epsilon float64, from ...string) string {
	return b.weighted("layer_norm", name, fields{"epsilon": epsilon}, from...)
}

// embedding appends the table of tokens.
func (b *builder) embedding(name string) string {
	b.Vocabulary = b.size("vocab_size")
	b.tokenTable = b.weighted("embedding", name, fields{"dim": b.Width, "tokens": b.Vocabulary, "column": 0}, b.input)
	return b.tokenTable
}

// positions adds a table with a number of rows, whose first position is row offset. In a family with an offset, the
// row before it belongs to the padding token, and its number is that token's id.
func (b *builder) positions(name string, rows, offset int) string {
	b.MaxLength = rows - offset
	f := fields{"size": rows, "offset": offset}
	if !b.flag(hfconfig.SkipsPadding, false) || offset == 0 {
		return b.weighted("positions", name, f)
	}
	f["skip_token"] = offset - 1
	return b.weighted("positions", name, f, b.last, b.input)
}

// rate returns a dropout rate of the configuration, or 0 where dropout is off.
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

// residual adds an earlier value to the last one.
func (b *builder) residual(skip string) string { return b.layer("add", "", nil, b.last, skip) }

// pool appends the pooling of hidden states, by default as suits the family.
func (b *builder) pool(kind string) {
	if kind = cmp.Or(kind, b.Pooling); b.convolutional {
		b.layer(map[string]string{"mean": "global_avg_pool", "max": "global_max_pool"}[kind], "pooling", nil)
		return
	}
	b.layer("sequence_pool", "pooling", fields{"kind": kind})
}

// hiddenHead appends a dense layer of the head that keeps the width. A new head starts from the
// file's weights for it, if there are any.
func (b *builder) hiddenHead(name string, inBackbone bool) {
	b.weighted("dense", name, fields{"units": b.Width, "init": "normal"})
	b.source(func(s *Source) {
		if s.Optional = b.options.Output == Head; !inBackbone {
			s.Prefix = ""
		}
	})
}

// classifier appends the last layer of a head.
func (b *builder) classifier(name string, more fields) {
	f := fields{"init": "normal"}
	if maps.Copy(f, more); b.options.Output == Labels {
		f["units"] = cmp.Or(len(b.config.Labels()), b.sizeOr("num_labels", b.sizeOr("num_classes", 2)))
	}
	b.weighted("dense", name, f)
	b.source(func(s *Source) { s.Prefix, s.New = "", b.options.Output == Head })
}

// languageHead appends the scores of the next token. LoRA leaves the head alone, so that merging
// the adapters keeps it tied to the embeddings.
func (b *builder) languageHead() {
	f := fields{"units": b.Vocabulary, "bias": false}
	if b.inHead = true; b.options.Mode != Full {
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

// linearTokenHead classifies each token.
func linearTokenHead(b *builder, dropout float64) {
	b.dropout(dropout)
	b.classifier("classifier", nil)
}

// decoderHead classifies a text by its last token.
func decoderHead(b *builder) {
	b.pool("last")
	b.classifier("score", fields{"bias": false})
}

// imageHead returns a head that is one linear layer on the pooled features. A new one starts at
// zero, because a random one would first distort the features.
func imageHead(name string) func(b *builder) {
	return func(b *builder) {
		b.pool("")
		b.classifier(name, fields{"init": "zeros"})
	}
}
