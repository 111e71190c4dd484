package pretrained

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
)

// These files belong to a PEFT adapter, in addition to AdapterConfig.
const (
	adapterWeights = "adapter_model.safetensors"
	// adapterLabels is the file in which lockstep's export saves the config.json of the adapted model. It is read for
	// the label names.
	adapterLabels = "model_config.json"
)

// adapter describes a LoRA adapter that PEFT has saved. The names and shapes of its tensors show which layers it
// changes, and with which rank.
type adapter struct {
	file           string // the path of the adapter's weights within the folder
	rank           int
	alpha, dropout float64
	stabilized     bool // rsLoRA: the scale is alpha/√rank instead of alpha/rank
	alphas         []alphaPattern
	shapes         map[string][]int // the shapes of the adapter's tensors, keyed by their names in the adapted model
}

type alphaPattern struct {
	module *regexp.Regexp
	alpha  float64
}

// BaseOf returns the name (base_model_name_or_path) and the revision of the base model, if files holds a PEFT adapter
// but not a complete model. For other folders the name is "". Before an adapter's folder is passed to [Open], it must
// be overlaid on the folder of its base model.
func BaseOf(files fs.FS) (name, revision string, err error) {
	has := func(name string) bool {
		_, err := fs.Stat(files, name)
		return !errors.Is(err, fs.ErrNotExist) // Treat other errors as an existing file. Open reports them.
	}
	// A config.json alone does not make the folder a complete model, because some trainers save one beside the adapter
	// without any weights.
	weights := []string{"model.safetensors.index.json", "model.safetensors", "pytorch_model.bin.index.json", "pytorch_model.bin"}
	if has("config.json") && (!has(AdapterConfig) || slices.ContainsFunc(weights, has)) {
		return "", "", nil
	}
	var c struct {
		Name     string `json:"base_model_name_or_path"`
		Revision string
	}
	found, err := (&Folder{files: files}).readJSON(AdapterConfig, &c)
	if found && c.Name == "" {
		err = fmt.Errorf("%s names no base model; use %s", AdapterConfig, remedy.Set("model.base", remedy.Verbatim("NAME")))
	}
	return c.Name, c.Revision, err
}

// readAdapter reads the configuration and the tensor shapes of the folder's PEFT adapter, if it has one.
func (f *Folder) readAdapter() error {
	var c Config
	if found, err := f.readJSON(AdapterConfig, &c); !found {
		return err
	}
	a, err := parseAdapter(c)
	if err != nil {
		return err
	}
	tensors := map[string]safetensors.Tensor{}
	for _, a.file = range []string{adapterWeights, BackboneDir + "/" + adapterWeights} {
		err = f.readTensors(a.file, safetensors.ReadShapes, io.Discard, tensors)
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the adapter has no %s. lockstep does not load adapter_model.bin, because that format can run code; "+
			"convert the adapter with PEFT's save_pretrained", adapterWeights)
	} else if err != nil {
		return fmt.Errorf("%s: %w", a.file, err)
	}
	for name, t := range tensors {
		a.shapes[adapterKey(name)] = t.Shape
	}
	f.adapter = a
	return f.describeHead(c["task_type"])
}

// parseAdapter parses an adapter_config.json. It returns an error for each PEFT option that is set but that lockstep
// does not implement.
func parseAdapter(c Config) (*adapter, error) {
	var errs []error
	v := newValues(AdapterConfig, c, &errs)
	if kind := v.get("peft_type"); kind != "LORA" {
		return nil, fmt.Errorf("%s: peft_type: %v is not implemented; lockstep supports LORA", AdapterConfig, kind)
	}
	a := &adapter{rank: v.sizeOr("r", 8), alpha: v.number("lora_alpha", 8), dropout: v.number("lora_dropout", 0),
		stabilized: v.flag("use_rslora", false), shapes: map[string][]int{}}
	v.only("task_type", "CAUSAL_LM", "SEQ_CLS", "TOKEN_CLS", "FEATURE_EXTRACTION")
	// The other initialization methods modify the base model's weights, so they are not supported.
	v.only("init_lora_weights", true, false, "gaussian", "eva", "orthogonal")
	v.harmless("base_model_name_or_path revision peft_version auto_mapping inference_mode fan_in_fan_out megatron_core qalora_group_size eva_config runtime_config")
	// These options need not be read, because the saved tensors already show their effect.
	v.harmless("target_modules exclude_modules layers_to_transform layers_pattern rank_pattern modules_to_save bias ensure_weight_tying")
	patterns := v.section("alpha_pattern")
	for _, key := range slices.Sorted(maps.Keys(patterns.config)) {
		module, err := unicode15.Compile(`^(.*\.)?(` + key + `)$`)
		if err != nil {
			v.fail("alpha_pattern: %v", err)
		}
		a.alphas = append(a.alphas, alphaPattern{module, patterns.number(key, a.alpha)})
	}
	switch {
	case a.alpha <= 0:
		v.fail("lora_alpha is %v; expected a number above 0", a.alpha)
	case slices.ContainsFunc(a.alphas, func(p alphaPattern) bool { return p.alpha <= 0 }):
		v.fail("every value in alpha_pattern must be above 0")
	}
	if a.dropout < 0 || a.dropout >= 1 {
		v.fail("lora_dropout is %v; expected at least 0 and below 1", a.dropout)
	}
	for _, key := range v.unread() {
		if list, isList := c[key].([]any); c[key] != false && !(isList && len(list) == 0) {
			v.fail("%s is not implemented; merge the adapter into its base model with merge_and_unload of PEFT", strings.Replace(key, "use_dora", "use_dora (DoRA)", 1))
		}
	}
	return a, errors.Join(errs...)
}

// alphaOf returns the effective LoRA alpha of a module, such that the module's scale is alpha/rank. It takes
// alpha_pattern and rsLoRA into account.
func (a *adapter) alphaOf(module string, rank int) (float64, error) {
	alpha := 0.0
	for _, p := range a.alphas {
		if matches := p.module.MatchString(module); matches && alpha != 0 && alpha != p.alpha {
			return 0, fmt.Errorf("%s: alpha_pattern has several values for %s; keep one", AdapterConfig, module)
		} else if matches {
			alpha = p.alpha
		}
	}
	return a.scaled(cmp.Or(alpha, a.alpha), rank), nil
}

func (a *adapter) scaled(alpha float64, rank int) float64 {
	if a.stabilized {
		return alpha * math.Sqrt(float64(rank))
	}
	return alpha
}

// describeHead updates f.Config to describe the head that was trained with the adapter, instead of the base model's
// head.
func (f *Folder) describeHead(task any) error {
	var saved Config
	found, err := f.readJSON(adapterLabels, &saved)
	if !found {
		saved = f.adapter.headConfig(f.Config, task)
	}
	if saved == nil || err != nil {
		return err
	}
	for _, key := range []string{"architectures", "id2label", "label2id", "num_labels", "problem_type", "label_thresholds", "sentence_transformers"} {
		delete(f.Config, key)
		if saved[key] != nil {
			f.Config[key] = saved[key]
		}
	}
	return nil
}

// headConfig infers the config.json keys that describe the adapter's head from the shapes of its tensors. It returns
// nil if the adapter uses the base model's head. PEFT does not save label names, so the base model's names are reused
// if their number matches.
func (a *adapter) headConfig(base Config, task any) Config {
	if task == "FEATURE_EXTRACTION" {
		return Config{}
	}
	for _, name := range []string{"classifier.weight", "classifier.out_proj.weight", "score.weight"} {
		if shape := a.shapes[name]; len(shape) == 2 {
			class := "ForSequenceClassification"
			if kind, _ := KindOf(base); kind == ImageModel {
				class = "ForImageClassification"
			} else if task == "TOKEN_CLS" {
				class = "ForTokenClassification"
			}
			c := Config{"num_labels": float64(shape[0])}
			if len(base.Labels()) == shape[0] {
				c = maps.Clone(base)
			}
			c["architectures"] = []any{class}
			return c
		}
	}
	return nil
}

// AdapterOptions returns the LoRA options that a job needs in order to continue training the folder's PEFT adapter. ok
// is false if the folder has no adapter.
func (f *Folder) AdapterOptions() (o Options, ok bool) {
	a := f.adapter
	if a == nil {
		return o, false
	}
	o = Options{Mode: LoRA, Rank: a.rank, Alpha: a.scaled(a.alpha, a.rank), LoRADropout: a.dropout}
	// Ignore an error from Build, because the caller builds the network too and reports the error then.
	if n, err := Build(f.Config, Options{Output: Hidden, Mode: Full}); err == nil {
		o.Targets = strings.Join(n.targetsOf(func(layer string) bool { return a.key(n, layer+loraA) != "" }), " ")
	}
	return o, true
}
