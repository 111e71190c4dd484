package job

import (
	"cmp"
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const (
	kindPretrained = "pretrained"
	formatTagged   = "tagged"
	// noPooling is how a job file spells an empty pretrained.Options.Pooling.
	noPooling = "none"
)

// Pretrained describes one pretrained model in a job's list of layers. Package prepare pins the entry, which means that
// it records the model's configuration and checksum in the job. It also fills in the options that the job leaves open.
type Pretrained struct {
	// Model is hf://owner/name[@revision], or a folder relative to the job's data root.
	Model string
	// Base is the base model if Model is a PEFT adapter. It has the same format as Model.
	Base string
	// SHA256 is the hex digest of the weight files. It is "" until package prepare has filled it in.
	SHA256 string
	// Options holds the remaining settings. Options.Path is the path of this entry in the job file, such as
	// "model[0].pretrained".
	pretrained.Options
	// Last is true if this entry is the last one in the job's list of layers.
	Last bool
	// Config is the model's config.json, and Network holds the layers built from it. Both are nil until package prepare
	// has recorded the configuration in the job.
	Config  pretrained.Config
	Network *pretrained.Network
}

func pretrainedEntry() nn.Entry {
	return nn.Entry{Name: kindPretrained, Class: "block", Summary: "a model from the Hugging Face Hub or a folder, with its weights", Fields: []nn.Field{
		{Name: "model", Type: nn.TypeText, Required: true, Short: true, Summary: "hf://owner/name[@revision], a folder, or a .safetensors model of lockstep to continue from"},
		{Name: "output", Type: nn.TypeText, Values: []string{"head", "labels", "embedding", "hidden", "tokens"},
			Summary: "what the block outputs. `head` adds a new head for your target, and `labels` keeps the model's published classifier. `embedding` " +
				"gives one vector per record, `hidden` gives one vector per position, and `tokens` gives scores for the next token. The default is `head` if " +
				"the block is the last layer, and `embedding` otherwise. For the format `language`, those defaults are `tokens` and `hidden`. For " +
				"tagged words, they are `head` (or `labels`, if the published classifier has all of your tags) and `hidden`. With the " +
				"`contrastive` loss, the default is always `embedding`"},
		{Name: "mode", Type: nn.TypeText, Values: []string{"full", "lora", "frozen"}, Summary: "what to train. `full` trains all parameters, `lora` " +
			"trains LoRA adapters, and `frozen` trains only the head. The default depends on the model"},
		{Name: "rank", Type: nn.TypeInteger, Default: 16, Min: bound(1), Max: bound(1024), Summary: "rank of the LoRA adapters"},
		{Name: "alpha", Type: nn.TypeNumber, Above: bound(0), Summary: "scales the LoRA adapters by alpha/rank. The default is twice the rank"},
		{Name: "target_modules", Type: nn.TypeTexts, Summary: "the dense layers that get LoRA adapters. As in PEFT, give the ends of their names, " +
			"such as [q_proj, v_proj]. The default is `all-linear`"},
		{Name: "lora_dropout", Type: nn.TypeNumber, Min: bound(0), Below: bound(1), Summary: "dropout rate of the inputs of the LoRA adapters; by default 0"},
		{Name: "dropout", Type: nn.TypeBoolean, Default: true, Summary: "keeps the pretrained model's dropout active in training. A frozen backbone never uses dropout"},
		{Name: "pooling", Type: nn.TypeText, Values: []string{"mean", "max", "first", "last", noPooling},
			Summary: "how the hidden states are pooled into one vector. The default is the model's own method. A new head is one linear layer on the " +
				"pooled vector, but with `none` it is the head that the transformers library uses for the architecture"},
		{Name: "normalize", Type: nn.TypeBoolean, Summary: "scales the embedding to length 1. By default, lockstep follows the model's own setting"},
		{Name: "tie", Type: nn.TypeText, Summary: "the name of an earlier `pretrained` block with the same model, whose parameters this block shares"},
		{Name: "base", Type: nn.TypeText, Summary: "the base model, if model is a PEFT adapter; by default the one that the adapter names"},
		{Name: "sha256", Type: nn.TypeText, Summary: "the checksum of the weights. lockstep fills in this field"},
		{Name: "config", Type: nn.TypeText, Summary: "the contents of the model's config.json. lockstep fills in this field"},
	}}
}

// Pinned reports whether all of the job's layers are known. They are known if the model is not automatic, and the job
// contains the configuration of each pretrained model that it uses.
func (s *Spec) Pinned() bool {
	return s.Auto == nil && !slices.ContainsFunc(s.Pretrained, func(p Pretrained) bool { return p.Network == nil })
}

// Models yields the field path and the model name for each reference to a pretrained model or tokenizer in the job. It
// yields nothing if the file in start.weights already contains the pretrained models, because their original files are
// then not read.
func (s *Spec) Models() iter.Seq2[string, string] {
	return func(yield func(field, model string) bool) {
		if s.Start.Standalone || len(s.Pretrained) == 1 && s.Pretrained[0].Model == startModel {
			return
		}
		for _, p := range s.Pretrained {
			if !yield(p.Path+".model", p.Model) || p.Base != "" && !yield(p.Path+".base", p.Base) {
				return
			}
		}
		for i, t := range s.Data.Tokenizers() {
			if !yield(fmt.Sprintf("data.tokenizers[%d].model", i), t.Model) {
				return
			}
		}
	}
}

// openModel expands the abbreviations "model: NAME" and "- pretrained: NAME" into mappings, so that overrides can add
// fields to the pretrained model.
func (r Reader) openModel(root *node) {
	model := root.field("model")
	if model == nil {
		return
	}
	if name, ok := model.value.(string); ok && name != kindAuto && !slices.ContainsFunc(r.sharedCatalogue(), func(e nn.Entry) bool { return e.Name == name }) {
		model.wrap(kindPretrained)
	}
	for _, item := range model.items {
		if body := item.field(kindPretrained); body != nil && body.value != nil {
			body.wrap("model")
		}
	}
}

// listModel rewrites "model: {pretrained: NAME, …}" as a list with one entry.
func listModel(root *node) {
	model := root.field("model")
	if model.field(kindPretrained) == nil {
		return
	}
	body := *model
	for i, e := range body.entries {
		if e.key == kindPretrained && e.value.kind == mappingKind && len(body.entries) == 1 {
			body = *e.value
		} else if e.key == kindPretrained {
			body.entries[i].key = "model"
		}
	}
	body.wrap(kindPretrained)
	*model = node{kind: listKind, at: model.at, items: []*node{&body}}
}

// openData expands the abbreviation "data: FILE" to "data: {train: FILE}". A file name is recognized by its dot, which
// the name of a data format never has.
func openData(root *node) {
	if data := root.field("data"); data != nil {
		if file, ok := data.value.(string); ok && strings.Contains(file, ".") {
			data.wrap("train")
		}
	}
}

// defaultFormat infers data.format for a job that uses a pretrained model and does not set a format. It chooses
// "tagged" for token classification data, "table" for data with a target, and "language" otherwise. It leaves the
// format unset if the training file is a table and the section has fields that the format "language" does not support.
func defaultFormat(root *node) {
	data := root.field("data")
	if !hasPretrained(root) || takesStartModel(root) || data.field("train") == nil || data.field("format") != nil {
		return
	}
	format := "language"
	switch {
	case hasTaggedWords(data):
		format = formatTagged
	case data.field("target") != nil:
		format = "table"
	case !trainsOnTable(data):
	case slices.ContainsFunc(data.entries, func(e entry) bool { return !dataset.Has(format, e.key) }):
		return
	case data.field("table") == nil:
		data.entries = append(data.entries, entry{"table", data.at, &node{value: true, at: data.at}})
	}
	data.entries = slices.Insert(data.entries, 0, entry{"format", data.at, &node{value: format, at: data.at}})
}

// hasTaggedWords reports whether a data section describes tagged words. It does if it has the field words or tags,
// which only the format "tagged" has, or if its training file is a CoNLL file.
func hasTaggedWords(data *node) bool {
	train := data.field("train")
	name, _ := cmp.Or(train.field("path"), train).value.(string)
	return data.field("words") != nil || data.field("tags") != nil || dataset.IsCoNLL(name)
}

// trainsOnTable reports whether the name of the training file contains the extension of a table format, such as .csv or
// .parquet.
func trainsOnTable(data *node) bool {
	train := unicode15.ToLower(fmt.Sprint(plain(data.field("train"))))
	tables := []filekind.Class{filekind.CSV, filekind.TSV, filekind.Parquet, filekind.Workbook, filekind.Array}
	// Do not change this set of extensions, because the inferred format of existing job files depends on it.
	return slices.ContainsFunc(tables, func(c filekind.Class) bool { return strings.Contains(train, c.Extension()) })
}

// wrap replaces n by the mapping {key: n}.
func (n *node) wrap(key string) {
	value := *n
	*n = node{kind: mappingKind, at: n.at, entries: []entry{{key, n.at, &value}}}
}

// hasPretrained reports whether the job's list of layers includes a pretrained model. Such a job may omit its training
// settings, because they have defaults.
func hasPretrained(root *node) bool {
	model := root.field("model")
	return model != nil && slices.ContainsFunc(model.items, func(item *node) bool { return item.field(kindPretrained) != nil })
}

// withImageSize adds a placeholder data.size to an image job whose pretrained model has no configuration yet, so that
// the job passes validation. The real size is taken from the pretrained model once its configuration is known.
func withImageSize(root *node, fields map[string]any) map[string]any {
	data, _ := fields["data"].(map[string]any)
	if data["format"] == "images" && data["size"] == nil && hasPretrained(root) && slices.ContainsFunc(root.field("model").items, func(item *node) bool {
		return item.field(kindPretrained) != nil && item.field(kindPretrained).field("config") == nil
	}) {
		data["size"] = int64(1)
	}
	return fields
}

var topLevel = regexp.MustCompile(`^model\[\d+\]\.pretrained$`)

// model returns the job's layers and its pretrained entries. In the returned layers, each pretrained model whose
// configuration is known is expanded into its own layers.
func (d *decoder) model() (layers []nn.Node, entries []Pretrained) {
	nodes := d.Nodes("model")
	if !slices.ContainsFunc(nodes, func(n nn.Node) bool { return n.Kind == kindPretrained }) {
		return nodes, nil
	}
	for i, n := range nodes {
		if n.Kind != kindPretrained {
			n.Name = cmp.Or(n.Name, freeName(n.Kind, slices.Concat(nodes, layers)))
			layers = append(layers, n)
			continue
		}
		p := d.pretrained(n, entries)
		p.Last = i == len(nodes)-1
		if p.Network != nil {
			layers = append(layers, p.Network.Layers...)
			layers[len(layers)-1].Blocks = n.Blocks
		}
		entries = append(entries, p)
	}
	return layers, entries
}

// freeName returns an unused name for a layer, such as dense or dense_1, in the same way as layers inside a block are
// named. The name cannot be based on the layer's position, because the number of layers in a pretrained model depends
// on the fine-tuning mode.
func freeName(kind string, others []nn.Node) string {
	name := kind
	for i := 1; slices.ContainsFunc(others, func(n nn.Node) bool { return n.Name == name }); i++ {
		name = kind + "_" + strconv.Itoa(i)
	}
	return name
}

func (d *decoder) pretrained(n nn.Node, earlier []Pretrained) Pretrained {
	// The decoder has already reported any invalid fields, so they are only used below to skip further checks.
	a, wrong := pretrainedEntry().Args(n)
	p := Pretrained{Model: a.Text("model"), Base: a.Text("base"), SHA256: a.Text("sha256"), Options: pretrained.Options{
		Name: n.Name, Path: n.Path, Output: pretrained.Output(a.Text("output")), Mode: pretrained.Mode(a.Text("mode")),
		Rank: a.Int("rank"), Alpha: cmp.Or(a.Float("alpha"), 2*float64(a.Int("rank"))), Dropout: a.Bool("dropout"),
		Pooling: a.Text("pooling"), Normalize: a.Bool("normalize"), Tie: a.Text("tie")}}
	p.Targets, p.LoRADropout = strings.Join(a.Texts("target_modules"), " "), a.Float("lora_dropout")
	p.PerToken = d.Node("data").Kind == formatTagged
	if len(n.From) > 0 {
		p.From = n.From[0]
	}
	if p.Pooling == noPooling {
		p.Pooling = ""
	}
	d.checkModelFile(n, p.Model)
	switch {
	case len(wrong) > 0:
	case a.Text("pooling") == noPooling && p.Output == pretrained.Embedding:
		d.fail(n.Path+".pooling", "cannot be none when `output` is embedding; choose a pooling such as mean, or use %s",
			remedy.Set(n.Path+".output", "hidden"))
	case !topLevel.MatchString(n.Path):
		d.fail(repetition.ReplaceAllString(n.Path, ""), "a pretrained model cannot be inside a block; move it to the top level of the list in model")
	case len(n.From) > 1:
		d.fail(n.Path+".from", "a pretrained model takes one input, but `from` lists %d. To give it a pair of texts, "+
			"list both columns in one entry of data.inputs", len(n.From))
	case slices.ContainsFunc(earlier, func(e Pretrained) bool { return e.Name == p.Name }):
		d.fail(n.Path, "another pretrained model has the same name, or both have none; give each pretrained model a unique name")
	case p.Tie != "" && !slices.ContainsFunc(earlier, func(e Pretrained) bool { return e.Name == p.Tie && e.Model == p.Model }):
		d.fail(n.Path+".tie", "cannot share weights with %q: no earlier layer has that name and uses the same pretrained model, %s",
			p.Tie, p.Model)
	case p.SHA256 != "" && !sha256Form.MatchString(p.SHA256):
		d.fail(n.Path+".sha256", "expected a SHA-256 checksum of 64 digits of 0-9 and a-f, got %.70q", p.SHA256)
	case a.Has("config") && p.Output != "" && p.Mode != "":
		var err error
		if p.Config, err = pretrained.ParseConfig([]byte(a.Text("config"))); err == nil {
			p.Network, err = pretrained.Build(p.Config, p.Options)
		}
		if err != nil {
			d.fail(n.Path, "%v", err)
		}
	}
	return p
}
