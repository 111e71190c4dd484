package pretrained

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// These are class names of activation functions, as they appear in the files of sentence-transformers.
const (
	identityClass = "torch.nn.modules.linear.Identity"
	sigmoidClass  = "torch.nn.modules.activation.Sigmoid"
)

// readModules reads the configuration of the modules that sentence-transformers applies after the backbone, such as
// pooling and normalization.
func (f *Folder) readModules() error {
	var errs []error
	config := f.values("config.json", f.Config, &errs)
	f.readActivation(config, "sbert_ce_default_activation_function")
	f.readActivation(config.section("sentence_transformers"), "activation_fn")
	config.section("sentence_transformers").harmless("version")
	var modules []struct{ Path, Type string }
	if found, err := f.readJSON("modules.json", &modules); !found {
		return err
	}
	var dense []any
	for i, m := range modules {
		switch kind := m.Type[strings.LastIndexByte(m.Type, '.')+1:]; {
		case kind == "Transformer" && (m.Path == "" || m.Path == BackboneDir):
		case kind == "Normalize":
			f.Normalize = true
		case kind == "Dense" && m.Path == path.Dir(DenseWeights) && len(modules) == 3 && f.readLinearHead(m.Path):
			f.PooledHead = true
		case kind == "Dense" && i == 2+len(dense) && m.Path == denseFolder(len(dense)) && f.Pooling != "":
			dense = append(dense, readDense(f.readSettings(path.Join(m.Path, "config.json"), &errs)))
		case kind == "Pooling":
			f.readPooling(f.readSettings(path.Join(m.Path, "config.json"), &errs))
		default:
			return fmt.Errorf("modules.json: the module %s in %q is not implemented; lockstep supports Transformer, Pooling, Dense and Normalize, in this order", m.Type, m.Path)
		}
	}
	kept := fields{}
	if dense != nil {
		kept[DenseModules] = dense
	}
	f.readTransformer(f.readSettings("sentence_bert_config.json", &errs), kept)
	f.readSentenceConfig(f.readSettings(SentenceConfig, &errs), kept)
	return errors.Join(errs...)
}

// readSettings returns a reader for the named JSON file of settings. A missing file reads as empty.
func (f *Folder) readSettings(name string, errs *[]error) values {
	var c Config
	if _, err := f.readJSON(name, &c); err != nil {
		*errs = append(*errs, err)
	}
	return f.values(name, c, errs)
}

// readActivation reads the activation function that a CrossEncoder applies to its outputs. A sigmoid turns each output
// into the probability of one label, so the model is then treated as a multi-label classifier.
func (f *Folder) readActivation(v values, key string) {
	if v.config[key] == sigmoidClass && f.Config["problem_type"] == nil {
		f.Config["problem_type"] = "multi_label_classification"
	}
	v.neutral(key, identityClass)
	if f.Config["problem_type"] == "multi_label_classification" {
		v.neutral(key, sigmoidClass)
	}
}

func (f *Folder) readTransformer(v values, kept fields) {
	if v.flag("do_lower_case", false) { // The tokenizer does the lowercasing, so only record the setting.
		kept["do_lower_case"] = true
	}
	if v.config["max_seq_length"] != nil {
		f.MaxLength = v.size("max_seq_length")
	}
	v.harmless("unpad_inputs")
	v.section("model_args").section("adapter_kwargs").neutral("subfolder", BackboneDir)
	v.neutral("transformer_task", "feature-extraction", "sequence-classification")
	v.neutral("module_output_name", "token_embeddings", "scores")
	// Only the modality "text" is supported. The modality "message" would apply the chat template.
	text := v.section("modality_config").section("text")
	text.neutral("method", "forward")
	text.neutral("method_output_name", "last_hidden_state", "logits")
}

// readSentenceConfig reads the settings with which a sentence-transformers model encodes text. It adds the non-default
// settings to the given map, and stores that map in f.Config under the key SentenceConfig.
func (f *Folder) readSentenceConfig(v values, kept fields) {
	v.neutral("model_type", "SentenceTransformer", "CrossEncoder")
	f.readActivation(v, "activation_fn")
	f.readPrompts(v, kept)
	// Only record this setting. lockstep outputs embeddings, and does not compute their similarity.
	if similarity := v.text("similarity_fn_name", "cosine"); similarity != "cosine" {
		kept["similarity_fn_name"] = similarity
	}
	if v.config["truncate_dim"] != nil {
		kept["truncate_dim"] = float64(v.size("truncate_dim"))
	}
	if f.SkipPrompt {
		kept["include_prompt"] = false
	}
	delete(f.Config, SentenceConfig)
	if len(kept) > 0 {
		f.Config[SentenceConfig] = kept
	}
}

// readPrompts reads the prompts of a sentence-transformers model into f.Prompts. The prompt for documents may be called
// "document", "passage" or "corpus".
func (f *Folder) readPrompts(v values, kept fields) {
	prompts, all := v.section("prompts"), map[string]string{}
	for name, prompt := range prompts.config {
		// lockstep applies prompts only for embedding models. For other models, leave non-empty prompts unread, so that
		// the user is warned that they are not applied.
		if prompt == "" || f.Pooling != "" {
			all[name] = prompts.text(name, "")
		}
	}
	delete(all, "default")
	if name := v.text("default_prompt_name", ""); name != "" {
		if _, ok := prompts.config[name]; !ok {
			v.fail("default_prompt_name is %s, but prompts has no entry with that name", name)
		}
		all["default"], kept["default_prompt_name"] = prompts.text(name, ""), name
	}
	maps.DeleteFunc(all, func(_, prompt string) bool { return prompt == "" })
	if query, document := all["query"], cmp.Or(all["document"], all["passage"], all["corpus"]); query+document != "" {
		all["query"], all["document"] = query, document
	}
	if len(all) > 0 {
		f.Prompts = all
	}
	if len(all) > 0 || kept["default_prompt_name"] != nil {
		kept["prompts"] = map[string]any(prompts.config)
	}
}

// readLinearHead reports whether the Dense module in dir is a linear classifier with one output per label. It also
// copies the label settings from the file DenseLabels, if there is one, into f.Config.
func (f *Folder) readLinearHead(dir string) bool {
	var dense, labels Config
	_, err := f.readJSON(path.Join(dir, "config.json"), &dense)
	if _, other := f.readJSON(DenseLabels, &labels); cmp.Or(err, other) != nil {
		return false
	}
	maps.Copy(f.Config, labels)
	return dense["out_features"] == float64(len(f.Config.Labels())) && dense["bias"] == true &&
		dense["activation_function"] == identityClass && dense["use_residual"] != true
}

func (f *Folder) readPooling(v values) {
	v.harmless("word_embedding_dimension embedding_dimension")
	f.SkipPrompt = !v.flag("include_prompt", true)
	var modes []string
	for key := range v.config {
		if mode, ok := strings.CutPrefix(key, "pooling_mode_"); ok && v.get(key) == true {
			modes = append(modes, strings.TrimSuffix(strings.TrimSuffix(mode, "_tokens"), "_token"))
		}
	}
	if mode := v.get("pooling_mode"); mode != nil {
		modes = []string{strings.Trim(fmt.Sprint(mode), "[]")}
	}
	slices.Sort(modes)
	f.Pooling = map[string]string{"mean": "mean", "max": "max", "cls": "first", "lasttoken": "last"}[strings.Join(modes, " ")]
	if f.Pooling == "" {
		v.fail("the pooling %v is not implemented; lockstep supports exactly one of mean, max, cls and lasttoken", modes)
	}
}
